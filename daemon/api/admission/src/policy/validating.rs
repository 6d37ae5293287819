//! Validating admission policies.

use hanse_cel::environment::Environment;
use hanse_cel::ty::Type;
use hanse_cel::value::Value as Cel;
use hanse_schema::kind::Kind;
use hanse_store::state::State;
use serde_json::{Value, json};

use crate::activation::{Activation, Props, resource_target};
use crate::attributes::{Attributes, Operation};
use crate::authorizer;
use crate::expression::{Expression, OutOfBudget, POLICY_COST_MAX};
use crate::policy::params::{self, Failure};
use crate::policy::{
    AdmissionPolicies, BOOL, Policy, PolicyBinding, VALIDATING, VALIDATING_BINDINGS, binds, namespace_of,
};
use crate::review::VersionedObjects;
use crate::version;
use crate::warnings::Warnings;
use hanse_api_http::status::{ApiError, Denial, Subject};

/// One entry of `validations`.
#[derive(Debug)]
pub(crate) struct Validation {
    expression: Expression,
    message: String,
    message_expression: Option<Expression>,
    reason: String,
}

/// One entry of `auditAnnotations`.
#[derive(Debug)]
pub(crate) struct Annotation {
    key: String,
    expression: Expression,
}

impl Validation {
    /// Compiles a validation. `warnings` is the environment for `messageExpression`.
    pub(crate) fn compile(validation: &Value, environment: &Environment, warnings: &Environment) -> Self {
        let text = |field: &str| validation.get(field).and_then(Value::as_str).unwrap_or_default();
        let message_expression = Some(text("messageExpression")).filter(|source| !source.is_empty());
        Self {
            expression: Expression::compile(environment, text("expression"), BOOL),
            message: text("message").trim().to_owned(),
            message_expression: message_expression.map(|source| Expression::compile(warnings, source, &[Type::String])),
            reason: text("reason").to_owned(),
        }
    }

    pub(crate) fn expression(&self) -> &Expression {
        &self.expression
    }

    pub(crate) fn message_expression(&self) -> Option<&Expression> {
        self.message_expression.as_ref()
    }

    /// The failure message: the result of `messageExpression` if usable, else `message`, else the expression's source.
    fn message(&self, made: Option<&Cel<'_>>) -> String {
        if let Some(Cel::String(made)) = made {
            let made = made.trim();
            if !made.is_empty() && made.len() <= MESSAGE_BYTES_MAX && !made.contains('\n') {
                return made.to_owned();
            }
        }
        if self.message.is_empty() {
            return format!("failed expression: {}", self.expression.source().trim());
        }
        self.message.clone()
    }
}

impl Annotation {
    pub(crate) fn compile(annotation: &Value, environment: &Environment) -> Self {
        let text = |field: &str| annotation.get(field).and_then(Value::as_str).unwrap_or_default();
        let expression = Expression::compile(environment, text("valueExpression").trim(), &[Type::String, Type::Null]);
        Self { key: text("key").to_owned(), expression }
    }

    pub(crate) fn expression(&self) -> &Expression {
        &self.expression
    }
}

/// Why a request is refused.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Refusal {
    message: String,
    reason: String,
}

impl Refusal {
    fn error(message: String) -> Self {
        Self { message, reason: String::new() }
    }
}

/// The result of evaluating a policy with one parameter.
#[derive(Debug, Default, PartialEq, Eq)]
struct Evaluation {
    /// The failed validations, by index.
    broken: Vec<(usize, Refusal)>,
    annotations: Vec<(String, String)>,
    /// Errors of audit annotations under `failurePolicy: Fail`. They reject the request.
    failed: Vec<String>,
}

impl AdmissionPolicies {
    /// Evaluates the matching policies. If several deny the request, returns the first denial.
    ///
    /// # Errors
    /// A policy refuses, or cannot be evaluated and its `failurePolicy` is `Fail`.
    pub(crate) async fn validate(
        &self,
        attributes: &Attributes<'_>,
        operation: &Operation,
        state: &State,
        warnings: &mut Warnings,
    ) -> Result<(), ApiError> {
        let namespace = namespace_of(attributes);
        let mut refusals: Vec<String> = Vec::new();
        let mut first_reason = String::new();
        for (policy, bindings) in self.bound(state, &attributes.origin, VALIDATING, VALIDATING_BINDINGS) {
            let asked = Evaluator { policy: &policy, attributes, operation, namespace: &namespace, state };
            for (binding, refusal) in asked.all(&bindings, warnings).await? {
                let name = &policy.name;
                let with = binding.map(|binding| format!(" with binding '{binding}'")).unwrap_or_default();
                if refusals.is_empty() {
                    first_reason = refusal.reason;
                }
                refusals.push(format!("ValidatingAdmissionPolicy '{name}'{with} denied request: {}", refusal.message));
            }
        }
        match refusals.into_iter().next() {
            None => Ok(()),
            Some(message) => Err(denied(&attributes.subject_of(&operation.object), message, first_reason)),
        }
    }
}

/// One policy and one operation.
struct Evaluator<'a> {
    policy: &'a Policy,
    attributes: &'a Attributes<'a>,
    operation: &'a Operation,
    namespace: &'a Value,
    state: &'a State,
}

/// A denial, with the name of its binding.
type BindingRefusal = (Option<String>, Refusal);

/// The combined result of a policy's bindings.
#[derive(Default)]
struct Outcome {
    refused: Vec<BindingRefusal>,
    annotations: Vec<(String, Vec<String>)>,
}

impl Evaluator<'_> {
    /// Evaluates the policy with each of its bindings and returns the denials.
    async fn all(
        &self,
        bindings: &[std::sync::Arc<PolicyBinding>],
        warnings: &mut Warnings,
    ) -> Result<Vec<BindingRefusal>, ApiError> {
        let misconfigured = |binding: Option<&PolicyBinding>, why: String| {
            let what = if binding.is_some() { "binding" } else { "policy" };
            let refusal = Refusal::error(format!("failed to configure {what}: {why}"));
            (!self.policy.fails_open).then(|| (binding.map(|binding| binding.name.clone()), refusal))
        };
        let matched = match self.policy.criteria.matches(self.attributes, self.operation) {
            Ok(None) => return Ok(Vec::new()),
            Ok(Some(kind)) => kind,
            Err(failure) => return Ok(misconfigured(None, failure.message()).into_iter().collect()),
        };
        let kind = match params::find(self.attributes, self.state, self.policy.param_kind.as_ref()) {
            Ok(kind) => kind,
            Err(why) => return Ok(misconfigured(None, why).into_iter().collect()),
        };
        let mut outcome = Outcome::default();
        let mut shown = None;
        for binding in bindings {
            let params = match binds(binding, self.attributes, self.operation) {
                Ok(false) => continue,
                Ok(true) => {
                    params::collect(self.attributes, self.state, kind.as_ref(), binding.param_ref.as_ref()).await
                }
                Err(why) => Err(Failure::Misconfigured(why)),
            };
            let params = match params {
                Ok(params) => params,
                Err(Failure::Refused(refusal)) => return Err(refusal),
                Err(Failure::Misconfigured(why)) => {
                    outcome.refused.extend(misconfigured(Some(binding), why));
                    continue;
                }
            };
            let shown = match &mut shown {
                Some(shown) => shown,
                none => match version::both(self.attributes, self.operation, &matched).await.map_err(Failure::from) {
                    Ok(both) => none.insert(both),
                    Err(Failure::Refused(refusal)) => return Err(refusal),
                    Err(Failure::Misconfigured(why)) => {
                        let why = format!("failed to convert object version: {why}");
                        outcome.refused.extend(misconfigured(Some(binding), why));
                        continue;
                    }
                },
            };
            for param in &params {
                let said = self.ask(&matched, shown, param);
                self.act(binding, said, &mut outcome, warnings);
                // Evaluation can occupy the CPU for long, so yield to other tasks.
                tokio::task::yield_now().await;
            }
        }
        for (key, values) in outcome.annotations {
            warnings.audit(format!("{}/{key}", self.policy.name), values.join(", "));
        }
        Ok(outcome.refused)
    }

    /// Applies the binding's `validationActions` to the policy's result.
    fn act(&self, binding: &PolicyBinding, said: Evaluation, outcome: &mut Outcome, warnings: &mut Warnings) {
        for (index, refusal) in said.broken {
            for action in &binding.actions {
                match action.as_str() {
                    "Deny" => outcome.refused.push((Some(binding.name.clone()), refusal.clone())),
                    "Warn" => warnings.warn(format!(
                        "Validation failed for ValidatingAdmissionPolicy '{}' with binding '{}': {}",
                        self.policy.name, binding.name, refusal.message
                    )),
                    _ => {
                        let failure = json!([{
                            "message": refusal.message, "policy": self.policy.name, "binding": binding.name,
                            "expressionIndex": index, "validationActions": binding.actions,
                        }]);
                        let key = "validation.policy.admission.k8s.io/validation_failure";
                        warnings.audit(key.to_owned(), failure.to_string());
                    }
                }
            }
        }
        for (key, value) in said.annotations {
            match outcome.annotations.iter_mut().find(|(known, _)| *known == key) {
                Some((_, values)) if values.contains(&value) => {}
                Some((_, values)) => values.push(value),
                None => outcome.annotations.push((key, vec![value])),
            }
        }
        let failed = said.failed.into_iter().map(Refusal::error);
        outcome.refused.extend(failed.map(|refusal| (Some(binding.name.clone()), refusal)));
    }

    /// Evaluates the policy with one parameter.
    fn ask(&self, matched: &Kind, shown: &VersionedObjects, param: &Value) -> Evaluation {
        let null = Value::Null;
        let request = Value::Object(self.attributes.request(matched));
        let props = Props {
            object: shown.object.as_ref().unwrap_or(&null),
            old: shown.old.as_ref().unwrap_or(&null),
            request: &request,
            params: param,
            namespace: self.namespace,
            authorizer: authorizer::of(self.attributes.context),
            resource: resource_target(self.attributes),
        };
        match self.policy.conditions.met(&Activation::new(&props, &self.policy.variables)) {
            Ok(true) => {}
            Ok(false) => return Evaluation::default(),
            Err(why) => return self.failed(why),
        }
        match self.evaluate(&props) {
            Ok(said) => said,
            Err(over) => self.failed(over.to_string()),
        }
    }

    /// The result when evaluation fails, according to `failurePolicy`.
    fn failed(&self, why: String) -> Evaluation {
        if self.policy.fails_open {
            return Evaluation::default();
        }
        Evaluation { broken: vec![(0, Refusal::error(why))], ..Evaluation::default() }
    }

    fn evaluate(&self, props: &Props<'_>) -> Result<Evaluation, OutOfBudget> {
        let policy = self.policy;
        let mut said = Evaluation::default();
        let mut budget = POLICY_COST_MAX;
        let activation = Activation::new(props, &policy.variables);
        let mut results = Vec::with_capacity(policy.validations.len());
        for validation in &policy.validations {
            results.push(validation.expression.evaluate(&activation, &mut budget)?);
        }
        let activation = Activation::new(props, &policy.variables);
        let made = |validation: &Validation, budget: &mut u64| match &validation.message_expression {
            None => Ok(None),
            Some(expression) => expression.evaluate(&activation, budget).map(Result::ok),
        };
        for (index, (validation, result)) in policy.validations.iter().zip(results).enumerate() {
            let refusal = match result {
                Ok(Cel::Bool(true)) => continue,
                Err(_) if policy.fails_open => continue,
                Err(why) => Refusal::error(why),
                Ok(_) => match made(validation, &mut budget) {
                    Ok(made) => {
                        Refusal { message: validation.message(made.as_ref()), reason: validation.reason.clone() }
                    }
                    Err(_) if policy.fails_open => continue,
                    Err(over) => Refusal::error(format!("failed messageExpression: {over}")),
                },
            };
            said.broken.push((index, refusal));
        }
        self.annotate(props, &mut said)?;
        Ok(said)
    }

    fn annotate(&self, props: &Props<'_>, said: &mut Evaluation) -> Result<(), OutOfBudget> {
        let activation = Activation::new(props, &self.policy.variables);
        let mut budget = POLICY_COST_MAX;
        for annotation in &self.policy.annotations {
            match annotation.expression.evaluate(&activation, &mut budget)? {
                Ok(Cel::String(value)) if value.trim().is_empty() => {}
                Ok(Cel::String(value)) => {
                    said.annotations.push((annotation.key.clone(), cut(value.trim()).to_owned()));
                }
                Ok(_) => {}
                Err(_) if self.policy.fails_open => {}
                Err(why) => said.failed.push(why),
            }
        }
        Ok(())
    }
}

/// Truncates a text to the maximum length of an audit annotation.
fn cut(text: &str) -> &str {
    let mut end = text.len().min(ANNOTATION_BYTES_MAX);
    while !text.is_char_boundary(end) {
        end -= 1;
    }
    &text[..end]
}

fn denied(subject: &Subject, message: String, reason: String) -> ApiError {
    let reason = if reason.is_empty() { "Invalid".to_owned() } else { reason };
    let code = match reason.as_str() {
        "Forbidden" => 403,
        "Unauthorized" => 401,
        "RequestEntityTooLarge" => 413,
        _ => 422,
    };
    let forbidden = ApiError::forbidden(subject.clone(), message.clone());
    ApiError::Denied(Box::new(Denial {
        code,
        reason,
        message: forbidden.message(),
        details: Some(details(subject, &[message])),
    }))
}

/// `details` of a refusal with these causes.
pub(crate) fn details(subject: &Subject, messages: &[String]) -> Value {
    let mut details = json!({"name": subject.name});
    if !subject.group.is_empty() {
        details["group"] = Value::from(subject.group.as_str());
    }
    details["kind"] = Value::from(subject.resource.as_str());
    details["causes"] = messages.iter().map(|message| json!({"message": message})).collect();
    details
}

/// The maximum length of a `messageExpression` result. A longer one is ignored.
const MESSAGE_BYTES_MAX: usize = 5 * 1024;
/// The value of an audit annotation is cut off here.
const ANNOTATION_BYTES_MAX: usize = 10 * 1024;
