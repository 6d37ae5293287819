//! Admission control: runs a logical cluster's policies, webhooks and quotas on every write to it.
//!
//! The chain follows upstream. Mutating policies run first, then mutating webhooks. Both run a second time if the
//! object changed and one of them asks for reinvocation. After the object has passed the validation of its kind,
//! validating policies, validating webhooks and quotas run. For a kind bound from an APIExport, the provider's policies
//! and webhooks run after the consumer's.
//!
//! Policies, webhook configurations and quotas are ordinary objects of the logical cluster. Admission reads them from
//! the local replica, which can lag for a moment. A logical cluster without any costs a few count look-ups. Expressions
//! are compiled once, cached, and evaluated under upstream's cost budgets. Quotas become preconditions of the
//! transaction, so the state machine enforces them exactly under concurrent writes.
//!
//! The server's own rules are in `write_rules`, `kcp_rules`, `people_rules` and `agent_rules`. The permissions that a
//! write needs beyond its verb are in `permission` and [`platform_roles`]. [`budget`] commits a write within the
//! budgets of its subtrees.
//!
//! This crate must not know how objects are stored or how verbs respond: it takes an [`Operation`] and returns the
//! result.
//!
//! Reading order: `attributes`, `matching`, `webhook`, `expression`, `policy`, `quota`.
//!
//! Compiled policies and webhook configurations are cached by the key and revision of their objects (`compiled`).

mod activation;
mod agent_rules;
mod attributes;
mod authorizer;
pub mod budget;
mod compiled;
mod condition;
mod environment;
mod expression;
mod kcp_rules;
mod matching;
mod people_rules;
mod permission;
pub mod platform_roles;
pub mod policy;
pub mod quota;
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
use crate::policy::AdmissionPolicies;
use crate::reinvocation::{Reinvocation, Round};
use crate::warnings::Warnings;
use crate::webhook::Webhooks;
use hanse_api_context::Context;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::stored_object;
use hanse_api_publication::copy::Origin;

/// The admission chain. Each daemon has one.
pub struct Admission {
    policies: AdmissionPolicies,
    webhooks: Webhooks,
}

impl Default for Admission {
    fn default() -> Self {
        Self { policies: AdmissionPolicies::new(), webhooks: Webhooks::new() }
    }
}

impl Admission {
    /// Whether a policy binding or webhook configuration may apply to the request. Costs a few count look-ups.
    pub fn concerns(&self, context: &Context<'_>) -> bool {
        !origins(context, &context.home.read_local(), &[MUTATING, VALIDATING].concat()).is_empty()
    }

    /// Rejects a write that grows a logical cluster at its limit. [`Admission::validate`] includes this check.
    ///
    /// # Errors
    /// 403 with the limit.
    pub fn expect_room(context: &Context<'_>, operation: &Operation) -> Result<(), ApiError> {
        context
            .cluster
            .map_or(Ok(()), |cluster| workspace_limits::check(context, cluster, operation, &context.home.read_local()))
    }

    /// Runs mutating policies and webhooks on the operation's object. Returns texts for `Warning` headers, or `None` if
    /// there are no policies or webhooks and the object is untouched.
    ///
    /// Call it after decoding and defaulting, and before validation.
    ///
    /// # Errors
    /// A policy or webhook denies the operation, or cannot be evaluated.
    pub async fn mutate(
        &self,
        context: &Context<'_>,
        operation: &mut Operation,
    ) -> Result<Option<Vec<String>>, ApiError> {
        // A tenant's policy could turn an administrator's migration against any workspace.
        if context.kind.group == "migration.kcp.io" {
            return Ok(None);
        }
        let state = context.home.read_local();
        let mut warnings: Option<Vec<String>> = None;
        for origin in origins(context, &state, &MUTATING) {
            // Boxed, to keep the future small for writes without webhooks or policies.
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
    ) -> Result<Vec<String>, ApiError> {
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

    /// Computes the server's fields of a policy, an agent, or one of kcp's kinds, on write. Leaves other kinds unchanged.
    pub fn complete(&self, context: &Context<'_>, object: &mut Value) {
        policy::status::compute_status(context, object);
        kcp_rules::complete(context, object);
        agent_rules::complete(context, object);
    }

    /// Runs validating policies, webhooks and quotas on an object that has passed all other checks. Returns texts for
    /// `Warning` headers, and the preconditions that enforce quotas under concurrent writes.
    ///
    /// # Errors
    /// As [`Admission::mutate`].
    pub async fn validate(
        &self,
        context: &Context<'_>,
        operation: &Operation,
    ) -> Result<(Vec<String>, Vec<Precondition>), ApiError> {
        let state = context.home.read_local();
        let Some(cluster) = context.cluster else { return Ok((Vec::new(), Vec::new())) };
        permission::check(context, operation).await?;
        platform_roles::check(context, &operation.object, &operation.old).await?;
        workspace_limits::check(context, cluster, operation, &state)?;
        let mut warnings = Warnings::of(context);
        if let Some(why) =
            kcp_rules::warning(context, &operation.object).or_else(|| quota::warning(context, &operation.object))
        {
            warnings.warn(why);
        }
        for origin in origins(context, &state, &VALIDATING) {
            Box::pin(self.ask_to_allow(context, origin, operation, &state, &mut warnings)).await?;
        }
        Ok((warnings.into_warnings(), quota::preconditions(context, operation, &state)?))
    }

    async fn ask_to_allow(
        &self,
        context: &Context<'_>,
        origin: Origin,
        operation: &Operation,
        state: &State,
        warnings: &mut Warnings,
    ) -> Result<(), ApiError> {
        let attributes = Attributes::of(context, origin, operation, state).await?;
        self.policies.validate(&attributes, operation, state, warnings).await?;
        self.webhooks.validate(&attributes, operation, state, warnings).await
    }
}

/// Restores the original `managedFields` if admission left them undecodable.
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

/// Mutating admission runs only if one of these resources has an object.
const MUTATING: [&str; 2] = [policy::MUTATING_BINDINGS, webhook::MUTATING];
/// Validating admission runs only if one of these resources has an object.
const VALIDATING: [&str; 2] = [policy::VALIDATING_BINDINGS, webhook::VALIDATING];

/// The logical clusters whose admission applies to a request (its own, then the provider's), limited to those with an
/// object of one of `resources`.
fn origins(context: &Context<'_>, state: &State, resources: &[&str]) -> Vec<Origin> {
    let Some(cluster) = context.cluster.filter(|_| !is_exempt(context.kind)) else { return Vec::new() };
    let provider = context.kind.bound_as().and_then(provider_of).and_then(|id| ClusterId::new(id).ok());
    let provider = provider.filter(|provider| provider != cluster).map(|provider| Origin::of(state, &provider));
    let both = [Origin { cluster: cluster.clone(), elsewhere: None }].into_iter().chain(provider);
    both.filter(|origin| resources.iter().any(|resource| state.count(&origin.scope(resource)) > 0)).collect()
}

/// Admission configurations are exempt from admission. Otherwise a broken one could not be repaired. So are
/// the federation's users and issuers: a policy in `root` could make an administrator, or prevent a removal.
fn is_exempt(kind: &Kind) -> bool {
    const KINDS: [&str; 6] = [
        "ValidatingWebhookConfiguration",
        "MutatingWebhookConfiguration",
        "ValidatingAdmissionPolicy",
        "ValidatingAdmissionPolicyBinding",
        "MutatingAdmissionPolicy",
        "MutatingAdmissionPolicyBinding",
    ];
    kind.group == "admissionregistration.k8s.io" && KINDS.contains(&&*kind.kind) || write_rules::is_of_people(kind)
}
