//! Admission of a Workspace by its parent's policies and webhooks, which only the parent's home has.
//!
//! If that home is another region, the row's owner calls it with a request that only daemons send. While it is
//! unreachable, the write proceeds, as it does without a reserved name, so that a lost region does not block the
//! others. A parent can opt out with strict naming.

use bytes::Bytes;
use hanse_base::id::{ClusterId, GroupId};
use hanse_schema::kind::Subresource;
use hanse_schema::metadata;
use hanse_store::format::WITH_BUDGETS;
use hanse_store::state::State;
use hanse_store::txn::Precondition;
use hanse_store::workspace::WORKSPACES;
use http::StatusCode;
use http_body_util::BodyExt;
use serde_json::{Value, json};

use super::Sender;
use super::create::refused;
use hanse_api_admission::quota::{self, Limit};
use hanse_api_admission::{Admission, Operation};
use hanse_api_context::Context;
use hanse_api_http::body::Response;
use hanse_api_http::federation::envelope::impersonation;
use hanse_api_http::federation::{ClientCredentials, ForwardedRequest, Purpose, moving};
use hanse_api_http::request::{ResourcePath, Verb};
use hanse_api_http::response::json_page;
use hanse_api_http::status::{ApiError, Denial};
use hanse_api_kinds::stored_object::parsed;
use hanse_api_verbs::call::Call;

/// An annotation of a parent. With `strict`, no child is created while its name cannot be reserved.
const NAMING_ANNOTATION: &str = "hanse.dev/naming";
/// The last path segment of the admission request between daemons.
const SEGMENT: &str = "admission";

/// The admission phase to run.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    /// Mutating admission.
    Mutate,
    /// Validating admission.
    Validate,
}

impl Step {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Mutate => "mutate",
            Self::Validate => "validate",
        }
    }
}

/// The client through which a row's owner runs the admission of one parent.
pub(super) struct ParentAdmission<'a> {
    call: &'a Call<'a>,
    sender: &'a Sender<'a>,
    parent: &'a ClusterId,
    /// The group to call; `None` if the parent's home is this group, or the parent has no policies or webhooks.
    elsewhere: Option<GroupId>,
    /// Whether the parent's home was this group when the write began.
    is_local: bool,
    /// The quotas for children that the parent's home has named.
    limits: Vec<Limit>,
}

impl<'a> ParentAdmission<'a> {
    /// Creates the client for a parent.
    pub(super) fn of(call: &'a Call<'a>, sender: &'a Sender<'a>, parent: &'a ClusterId) -> Self {
        let view = call.home.read_local();
        let elsewhere = view.home_of(parent).filter(|home| *home != call.home.group()).cloned();
        let is_local = view.home_of(parent) == Some(call.home.group());
        Self { call, sender, parent, elsewhere, is_local, limits: Vec::new() }
    }

    /// The preconditions that keep one more child within the parent's quotas. Call it after mutating
    /// admission. Checks them in advance too: a reserved name would block the next attempt, and an older format has no
    /// such precondition.
    ///
    /// # Errors
    /// A quota is used up.
    pub(super) async fn quotas(&self, name: &str) -> Result<Vec<Precondition>, ApiError> {
        let (call, parent, mut state) = (self.call, self.parent, self.call.home.read_local());
        let limits = if self.is_local { quota::of_children(&state, parent) } else { self.limits.clone() };
        let quotas: Vec<Precondition> = limits.into_iter().map(|limit| limit.in_cluster(parent, WORKSPACES)).collect();
        if state.rehearse(&quotas).is_err() {
            state = call.home.read_linearizable().await?;
            state.rehearse(&quotas).map_err(|refusal| match state.tree().child(parent, name) {
                Some(_) => ApiError::AlreadyExists(call.subject(name)),
                None => refused(call, name, parent, refusal),
            })?;
        }
        Ok(if state.format() >= WITH_BUDGETS { quotas } else { Vec::new() })
    }

    /// Checks that local admission has all policies of the parent: this group has only some before and after a move.
    pub(super) async fn expect_whole(&self) -> Result<(), ApiError> {
        if self.is_local && moving::is_away(&self.call.home.read_local(), self.parent) {
            moving::arrival(&**self.call.home, self.parent, None).await?;
            return Err(moving::interrupted());
        }
        Ok(())
    }

    /// Runs the parent's mutating admission if its home is another region. Returns texts for `Warning` headers, or
    /// `None` if nothing ran.
    ///
    /// # Errors
    /// The write is denied, or the parent is strict and its home is unreachable.
    pub(super) async fn mutate(
        &mut self,
        name: &str,
        operation: &mut Operation,
    ) -> Result<Option<Vec<String>>, ApiError> {
        let Some(mut told) = self.ask(Step::Mutate, name, operation).await? else { return Ok(None) };
        operation.object = told["object"].take();
        Ok(Some(warnings(&told)))
    }

    /// Runs the parent's validating admission if its home is another region. Returns texts for `Warning` headers.
    ///
    /// # Errors
    /// As [`ParentAdmission::mutate`].
    pub(super) async fn validate(&mut self, name: &str, operation: &Operation) -> Result<Vec<String>, ApiError> {
        Ok(self.ask(Step::Validate, name, operation).await?.map(|told| warnings(&told)).unwrap_or_default())
    }

    /// Runs both admission phases, locally or remotely, and discards any mutation. Returns texts for `Warning` headers.
    ///
    /// # Errors
    /// As [`ParentAdmission::mutate`].
    pub(super) async fn check(&mut self, name: &str, operation: &Operation) -> Result<Vec<String>, ApiError> {
        let mut all = Vec::new();
        for step in [Step::Mutate, Step::Validate] {
            let told = if self.elsewhere.is_some() {
                self.ask(step, name, operation).await?.map(|told| warnings(&told))
            } else {
                here(self.call, self.parent, name, Subresource::Object, step, &mut operation.clone()).await?
            };
            self.expect_whole().await?;
            all.extend(told.unwrap_or_default());
        }
        Ok(all)
    }

    async fn ask(&mut self, step: Step, name: &str, operation: &Operation) -> Result<Option<Value>, ApiError> {
        self.expect_whole().await?;
        let Some(home) = &self.elsewhere else { return Ok(None) };
        let question = json!({
            "step": step.as_str(), "name": name, "subresource": self.call.subresource.segment(),
            "object": operation.object, "old": operation.old, "options": operation.options, "dryRun": operation.dry_run,
        });
        let rest = format!("/apis/{}/{}/workspaces/-/{SEGMENT}", self.call.kind.group, self.call.kind.version);
        let forwarded = ForwardedRequest {
            method: "POST".to_owned(),
            target: hanse_api_http::federation::envelope::target(self.parent, &rest, self.sender.request),
            headers: impersonation(self.call.headers)
                .chain([("content-type".to_owned(), "application/json".to_owned())])
                .collect(),
            body: Bytes::from(question.to_string()),
            credentials: self.sender.credentials.clone(),
            purpose: Purpose::Plain,
        };
        let response = match self.call.services.federation.forward(home, forwarded).await {
            Ok(response) => response,
            Err(error) => return self.out_of_reach(name, &error.to_string()),
        };
        let body = response.body.collect().await.map_err(|error| ApiError::OutOfReach(error.to_string()))?.to_bytes();
        match StatusCode::from_u16(response.status) {
            Ok(StatusCode::OK) => {}
            // An older version lacks this request, so no admission runs.
            Ok(StatusCode::NOT_FOUND | StatusCode::METHOD_NOT_ALLOWED) => return Ok(None),
            Ok(StatusCode::FORBIDDEN) if *self.sender.credentials == ClientCredentials::Anonymous => return Ok(None),
            Ok(StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT) => {
                return self.out_of_reach(name, &String::from_utf8_lossy(&body));
            }
            _ => return Err(refusal(response.status, &parsed(&body)?)),
        }
        let warnings = parsed(&body)?;
        if let Some(status) = warnings.get("refusal") {
            let code = status["code"].as_u64().and_then(|code| u16::try_from(code).ok());
            return Err(refusal(code.unwrap_or(StatusCode::FORBIDDEN.as_u16()), status));
        }
        self.limits = serde_json::from_value(warnings["quotas"].clone()).unwrap_or_default();
        if warnings["concerned"] == false {
            self.elsewhere = None;
            return Ok(None);
        }
        Ok(Some(warnings))
    }

    fn out_of_reach(&mut self, name: &str, why: &str) -> Result<Option<Value>, ApiError> {
        if is_strict(&self.call.home.read_local(), self.parent) {
            return Err(ApiError::Unavailable(format!(
                "the parent asks for strict naming and its home cannot admit the workspace: {why}; please try again"
            )));
        }
        tracing::info!(parent = %self.parent, name, why, "a workspace is written without the policies of its parent");
        self.elsewhere = None;
        Ok(None)
    }
}

/// Whether the parent forbids writes of its children while its home is unreachable.
pub fn is_strict(view: &State, parent: &ClusterId) -> bool {
    let object = view.workspace_key(parent).and_then(|key| view.get(key));
    let object = object.and_then(|object| serde_json::from_slice::<Value>(&object.bytes()).ok());
    object.is_some_and(|object| metadata::annotation(&object, NAMING_ANNOTATION) == Some("strict"))
}

fn warnings(warnings: &Value) -> Vec<String> {
    let texts = warnings["warnings"].as_array().into_iter().flatten();
    texts.filter_map(Value::as_str).map(str::to_owned).collect()
}

/// Converts the `Status` from the parent's home into a denial, keeping its wording.
fn refusal(code: u16, status: &Value) -> ApiError {
    let text = |field: &str| status[field].as_str().unwrap_or_default().to_owned();
    let details = status.get("details").cloned();
    ApiError::Denied(Box::new(Denial { code, reason: text("reason"), message: text("message"), details }))
}

/// Whether the request is another region's admission request.
pub fn is_question(path: &ResourcePath) -> bool {
    super::is_projected(path) && path.verb == Verb::Create && path.subresource.as_deref() == Some(SEGMENT)
}

/// Serves another region's admission request. Responds with the admitted object, or with the denial.
pub(super) async fn respond(call: &Call<'_>, sender: &Sender<'_>, body: &[u8]) -> Result<Response, ApiError> {
    let parent = call.cluster.filter(|_| sender.forwarded).ok_or(ApiError::NoSuchPath)?;
    if call.home.read_local().home_of(parent) != Some(call.home.group()) {
        return Err(ApiError::Unavailable(format!("this group is not the home of the logical cluster {parent}")));
    }
    let mut question: Value =
        serde_json::from_slice(body).map_err(|error| ApiError::BadRequest(format!("it is no question: {error}")))?;
    let subresource = if question["subresource"] == "status" { Subresource::Status } else { Subresource::Object };
    let mut operation =
        Operation::update(question["object"].take(), question["old"].take(), question["dryRun"] == true);
    if operation.old.is_null() {
        operation = Operation::create(operation.object, operation.dry_run);
    } else if operation.object.is_null() {
        operation = Operation::delete(operation.old, question["options"].take(), operation.dry_run);
    }
    let step = if question["step"] == Step::Mutate.as_str() { Step::Mutate } else { Step::Validate };
    let name = question["name"].as_str().unwrap_or_default();
    let mut told = match here(call, parent, name, subresource, step, &mut operation).await {
        Ok(Some(warnings)) => json!({"concerned": true, "object": operation.object, "warnings": warnings}),
        Ok(None) => json!({"concerned": false}),
        Err(failure) => json!({"refusal": failure.to_json()}),
    };
    let limits = quota::of_children(&call.home.read_local(), parent);
    if !limits.is_empty() {
        told["quotas"] = json!(limits);
    }
    Ok(json_page(Bytes::from(told.to_string())))
}

/// Runs one admission phase of a parent whose home is this group. Returns `None` if the parent has no policies or
/// webhooks and is within its limits.
async fn here(
    call: &Call<'_>,
    parent: &ClusterId,
    name: &str,
    subresource: Subresource,
    step: Step,
    operation: &mut Operation,
) -> Result<Option<Vec<String>>, ApiError> {
    let name = Some(name).filter(|name| !name.is_empty()).map(str::to_owned);
    let path = ResourcePath { name, subresource: subresource.segment().map(str::to_owned), ..call.path.clone() };
    let context = Context { subresource, ..call.at(parent, &path) };
    if !call.admission.concerns(&context) {
        return Admission::expect_room(&context, operation).map(|()| None);
    }
    match step {
        Step::Mutate => Ok(Some(call.admission.mutate(&context, operation).await?.unwrap_or_default())),
        Step::Validate => Ok(Some(call.admission.validate(&context, operation).await?.0)),
    }
}
