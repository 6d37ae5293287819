//! Admission: what a logical cluster itself says about what is written to it.
//!
//! The chain is upstream's: mutating policies, mutating webhooks (both once more where one of them asks for it and the object
//! has changed), then, on the object that passed the checks of its kind, validating policies, validating webhooks and quotas.
//! Policies and webhooks are ordinary objects of the logical cluster, read from the local replica's state; a logical cluster
//! without any costs a few look-ups of counts. For a bound kind, those of the provider's logical cluster follow.
//!
//! It must not know how objects are stored, nor what verbs answer: it gets an [`Operation`] and gives back what became of it.
//!
//! Reading order: [`attributes`], [`matching`], [`webhook`], [`expression`], [`policy`], [`quota`].

mod activation;
mod attributes;
mod authorizer;
mod compiled;
mod condition;
mod environment;
mod expression;
mod kcp_rules;
mod matching;
mod permission;
mod policy;
mod quota;
mod reinvocation;
pub mod reserved_keys;
pub mod review;
mod version;
mod warnings;
mod webhook;
mod workspace_limits;
pub mod write_rules;

use hanse_base::id::ClusterId;
use hanse_schema::apply::decode_entries;
use hanse_schema::export::provider_of;
use hanse_schema::kind::Kind;
use hanse_schema::metadata;
use hanse_store::state::State;
use hanse_store::txn::Precondition;
use serde_json::Value;

pub use crate::attributes::Operation;
use crate::attributes::{Action, Attributes};
use crate::policy::Policies;
use crate::reinvocation::{Reinvocation, Round};
use crate::warnings::Warnings;
use crate::webhook::Webhooks;
use hanse_api_context::Context;
use hanse_api_http::status::Failure;
use hanse_api_kinds::stored_object;
use hanse_api_publication::copy::Origin;

/// The chain. One for each daemon.
pub struct Admission {
    policies: Policies,
    webhooks: Webhooks,
}

impl Admission {
    /// A chain that knows nothing yet.
    pub fn new() -> Self {
        Self { policies: Policies::new(), webhooks: Webhooks::new() }
    }

    /// Whether the logical cluster has anybody to ask about a request. Costs next to nothing.
    pub fn concerns(&self, context: &Context<'_>) -> bool {
        !origins(context, &context.home.view(), &[MUTATING, VALIDATING].concat()).is_empty()
    }

    /// Refuses what adds to a logical cluster that is full. [`Admission::validate`] includes it.
    ///
    /// # Errors
    /// 403 with the limit.
    pub fn expect_room(context: &Context<'_>, operation: &Operation) -> Result<(), Failure> {
        context
            .cluster
            .map_or(Ok(()), |cluster| workspace_limits::check(context, cluster, operation, &context.home.view()))
    }

    /// Lets policies and webhooks change the object of an operation. Returns texts for `Warning` headers; nothing when nobody was
    /// asked, and the object is as it was.
    ///
    /// To be called with the object as it was decoded and defaulted, before it is checked.
    ///
    /// # Errors
    /// The operation is refused, or could not be judged.
    pub async fn mutate(
        &self,
        context: &Context<'_>,
        operation: &mut Operation,
    ) -> Result<Option<Vec<String>>, Failure> {
        let state = context.home.view();
        let mut warnings: Option<Vec<String>> = None;
        for origin in origins(context, &state, &MUTATING) {
            // Apart, so that a write that nobody asks about does not carry the room for it.
            warnings
                .get_or_insert_default()
                .extend(Box::pin(self.ask_to_change(context, origin, operation, &state)).await?);
        }
        Ok(warnings)
    }

    async fn ask_to_change(
        &self,
        context: &Context<'_>,
        origin: Origin,
        operation: &mut Operation,
        state: &State,
    ) -> Result<Vec<String>, Failure> {
        if operation.action == Action::Create {
            stored_object::wipe_system_fields(&mut operation.object);
        }
        let attributes = Attributes::of(context, origin, operation, state).await?;
        let mut warnings = Warnings::of(context);
        let owners = metadata::of(&operation.object).and_then(|metadata| metadata.get("managedFields")).cloned();
        let (mut of_policies, mut of_webhooks) = (Reinvocation::default(), Reinvocation::default());
        for again in [false, true] {
            let round = Round { state, again, steps: &mut of_policies, warnings: &mut warnings };
            let by_policy = self.policies.mutate(&attributes, operation, round).await?;
            let round = Round { state, again, steps: &mut of_webhooks, warnings: &mut warnings };
            let by_webhook = self.webhooks.mutate(&attributes, operation, round).await?;
            if !by_policy && !by_webhook {
                break;
            }
        }
        if let Some(owners) = owners {
            keep_owners(&mut operation.object, owners, &mut warnings);
        }
        Ok(warnings.into_warnings())
    }

    /// What stands in the status of a policy, or of one of kcp's kinds, when it is written; without effect on other kinds.
    pub fn settle(&self, context: &Context<'_>, object: &mut Value) {
        policy::status::settle(context, object);
        kcp_rules::settle(context, object);
    }

    /// Asks policies, webhooks and quotas about an operation whose object passed all other checks. Returns texts for `Warning`
    /// headers, and what the transaction must see to, so that quotas hold whoever else writes.
    ///
    /// # Errors
    /// As [`Admission::mutate`].
    pub async fn validate(
        &self,
        context: &Context<'_>,
        operation: &Operation,
    ) -> Result<(Vec<String>, Vec<Precondition>), Failure> {
        let state = context.home.view();
        let Some(cluster) = context.cluster else { return Ok((Vec::new(), Vec::new())) };
        permission::check(context, operation).await?;
        workspace_limits::check(context, cluster, operation, &state)?;
        let causes = policy::check::causes(context.kind, context.part, &operation.object, &operation.old);
        if !causes.is_empty() {
            let name = metadata::name(&operation.object);
            return Err(Failure::invalid(&context.kind.group, &context.kind.kind, name, causes));
        }
        let mut warnings = Warnings::of(context);
        if let Some(why) = kcp_rules::warning(context, &operation.object) {
            warnings.warn(why);
        }
        for origin in origins(context, &state, &VALIDATING) {
            Box::pin(self.ask_to_allow(context, origin, operation, &state, &mut warnings)).await?;
        }
        Ok((warnings.into_warnings(), quota::preconditions(context, operation, &state)))
    }

    async fn ask_to_allow(
        &self,
        context: &Context<'_>,
        origin: Origin,
        operation: &Operation,
        state: &State,
        warnings: &mut Warnings,
    ) -> Result<(), Failure> {
        let attributes = Attributes::of(context, origin, operation, state).await?;
        self.policies.validate(&attributes, operation, state, warnings).await?;
        self.webhooks.validate(&attributes, operation, state, warnings).await
    }
}

/// Who owns which field is not for admission to break: what cannot be read afterwards is as it was.
fn keep_owners(object: &mut Value, owners: Value, warnings: &mut Warnings) {
    let Some(metadata) = metadata::of_mut(object) else { return };
    if let Err(why) = decode_entries(metadata.get("managedFields")) {
        warnings.warn(format!(
            ".metadata.managedFields was in an invalid state after admission; this could be caused by an outdated mutating \
             admission controller; please fix your requests: {why}"
        ));
        metadata::set_field(metadata, "managedFields", owners);
    }
}

/// What there must be one of for a mutating step.
const MUTATING: [&str; 2] = [policy::MUTATING_BINDINGS, webhook::MUTATING];
/// What there must be one of for a validating step.
const VALIDATING: [&str; 2] = [policy::VALIDATING_BINDINGS, webhook::VALIDATING];

/// The logical clusters with a say about a request that have an object of one of the resources: its own, and the provider's.
fn origins(context: &Context<'_>, state: &State, resources: &[&str]) -> Vec<Origin> {
    let Some(cluster) = context.cluster.filter(|_| !is_exempt(context.kind)) else { return Vec::new() };
    let provider = context.kind.bound_as().and_then(provider_of).and_then(|id| ClusterId::new(id).ok());
    let provider = provider.filter(|provider| provider != cluster).map(|provider| Origin::of(state, &provider));
    let both = [Origin { cluster: cluster.clone(), elsewhere: None }].into_iter().chain(provider);
    both.filter(|origin| resources.iter().any(|resource| state.count(&origin.scope(resource)) > 0)).collect()
}

/// The configurations themselves are never up to what they configure: a broken one could not be repaired.
fn is_exempt(kind: &Kind) -> bool {
    const KINDS: [&str; 6] = [
        "ValidatingWebhookConfiguration",
        "MutatingWebhookConfiguration",
        "ValidatingAdmissionPolicy",
        "ValidatingAdmissionPolicyBinding",
        "MutatingAdmissionPolicy",
        "MutatingAdmissionPolicyBinding",
    ];
    kind.group == "admissionregistration.k8s.io" && KINDS.contains(&&*kind.kind)
}
