//! CEL admission policies. A policy holds the expressions. Its bindings select the requests and the parameters.

pub mod check;
mod mutating;
mod params;
pub(crate) mod status;
mod types;
mod validating;

use std::collections::BTreeMap;
use std::sync::Arc;

use hanse_cel::ty::Type;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::State;
use serde_json::Value;

use crate::attributes::{Attributes, Operation};
use crate::compiled::CompiledCache;
use crate::condition::Conditions;
use crate::environment::{ObjectTypes, OptionalVariables, environment};
use crate::expression::{Expression, Variable};
use crate::matching::Criteria;
use crate::policy::mutating::Mutation;
use crate::policy::params::{ParamKind, ParamRef};
use crate::policy::validating::{Annotation, Validation};
use hanse_api_publication::copy::Origin;

/// The storage name of ValidatingAdmissionPolicies.
pub(crate) const VALIDATING: &str = "validatingadmissionpolicies.admissionregistration.k8s.io";
/// The storage name of ValidatingAdmissionPolicyBindings.
pub(crate) const VALIDATING_BINDINGS: &str = "validatingadmissionpolicybindings.admissionregistration.k8s.io";
/// The storage name of MutatingAdmissionPolicies.
pub(crate) const MUTATING: &str = "mutatingadmissionpolicies.admissionregistration.k8s.io";
/// The storage name of MutatingAdmissionPolicyBindings.
pub(crate) const MUTATING_BINDINGS: &str = "mutatingadmissionpolicybindings.admissionregistration.k8s.io";

/// The cache of compiled policies and bindings, shared by all logical clusters.
pub(crate) struct AdmissionPolicies {
    policies: CompiledCache<Policy>,
    bindings: CompiledCache<PolicyBinding>,
}

/// A compiled policy.
pub(crate) struct Policy {
    name: String,
    fails_open: bool,
    criteria: Criteria,
    param_kind: Option<ParamKind>,
    conditions: Conditions,
    variables: Vec<Variable>,
    validations: Vec<Validation>,
    annotations: Vec<Annotation>,
    mutations: Vec<Mutation>,
    /// Whether the mutations run again after a later change to the object (`reinvocationPolicy: IfNeeded`).
    reinvoked: bool,
}

/// A compiled policy binding.
pub(crate) struct PolicyBinding {
    name: String,
    policy: String,
    /// Narrows the requests that the policy matches. `None` selects all of them.
    criteria: Option<Criteria>,
    param_ref: Option<ParamRef>,
    actions: Vec<String>,
}

impl AdmissionPolicies {
    /// Creates an empty cache.
    pub(crate) fn new() -> Self {
        Self { policies: CompiledCache::new(), bindings: CompiledCache::new() }
    }

    /// The policies that have bindings, each with its bindings, sorted by name.
    fn bound(
        &self,
        state: &State,
        origin: &Origin,
        policies: &str,
        bindings: &str,
    ) -> Vec<(Arc<Policy>, Vec<Arc<PolicyBinding>>)> {
        let mut by_policy: BTreeMap<String, Vec<Arc<PolicyBinding>>> = BTreeMap::new();
        for binding in self.bindings.all(state, origin, bindings, compile_binding) {
            by_policy.entry(binding.policy.clone()).or_default().push(binding);
        }
        let found = by_policy.into_iter().filter_map(|(name, bindings)| {
            let key = origin.key(policies, &name)?;
            Some((self.policies.get(&key, state.get(&key)?, compile_policy), bindings))
        });
        found.collect()
    }
}

impl Policy {
    /// Compiles the `spec` of a policy of either kind.
    pub(crate) fn compile(name: &str, spec: &Value) -> Self {
        let text = |field: &str| spec.get(field).and_then(Value::as_str).unwrap_or_default();
        let list = |field: &str| spec.get(field).and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        let param_kind = ParamKind::of(spec.get("paramKind"));
        let fails_open = text("failurePolicy") == "Ignore";
        let given = OptionalVariables { params: param_kind.is_some(), authorizer: true, mutation: false };
        let variables = compile_variables(list("variables"), given, &ObjectTypes::default());
        let plain = environment(given, &ObjectTypes::default(), Some(&variables));
        let warnings =
            environment(OptionalVariables { authorizer: false, ..given }, &ObjectTypes::default(), Some(&variables));
        let mutations = list("mutations");
        let mutation = (!mutations.is_empty()).then(|| {
            environment(OptionalVariables { mutation: true, ..given }, &ObjectTypes::default(), Some(&variables))
        });
        let mutations = mutation.iter().flat_map(|environment| {
            mutations.iter().filter_map(move |mutation| Mutation::compile(mutation, environment))
        });
        Self {
            criteria: Criteria::of_policy(spec.get("matchConstraints").unwrap_or(&Value::Null)),
            conditions: Conditions::compile(spec.get("matchConditions"), given.params, fails_open),
            validations: list("validations").iter().map(|one| Validation::compile(one, &plain, &warnings)).collect(),
            annotations: list("auditAnnotations").iter().map(|one| Annotation::compile(one, &plain)).collect(),
            mutations: mutations.collect(),
            reinvoked: text("reinvocationPolicy") == "IfNeeded",
            name: name.to_owned(),
            fails_open,
            param_kind,
            variables,
        }
    }
}

/// Compiles the variables of a policy, each of which may refer to those before it.
fn compile_variables(list: &[Value], given: OptionalVariables, typed: &ObjectTypes) -> Vec<Variable> {
    let mut variables: Vec<Variable> = Vec::with_capacity(list.len());
    for variable in list.iter().take(VARIABLES_MAX) {
        let text = |field: &str| variable.get(field).and_then(Value::as_str).unwrap_or_default();
        let environment = environment(given, typed, Some(&variables));
        let expression = Expression::compile(&environment, text("expression"), &[]);
        variables.push(Variable { name: text("name").into(), expression: Arc::new(expression) });
    }
    variables
}

fn compile_policy(key: &Key, object: &Object) -> Policy {
    let value: Value = hanse_schema::json::parse(&object.bytes()).unwrap_or_default();
    Policy::compile(key.name(), &value["spec"])
}

fn compile_binding(key: &Key, object: &Object) -> PolicyBinding {
    let value: Value = hanse_schema::json::parse(&object.bytes()).unwrap_or_default();
    let spec = &value["spec"];
    let actions = spec["validationActions"].as_array().into_iter().flatten().filter_map(Value::as_str);
    PolicyBinding {
        name: key.name().to_owned(),
        policy: spec["policyName"].as_str().unwrap_or_default().to_owned(),
        criteria: spec.get("matchResources").filter(|resources| resources.is_object()).map(Criteria::of_policy),
        param_ref: ParamRef::of(&value),
        actions: actions.map(str::to_owned).collect(),
    }
}

/// Whether a binding matches an operation that its policy has matched.
///
/// # Errors
/// A selector cannot be evaluated.
fn binds(binding: &PolicyBinding, attributes: &Attributes<'_>, operation: &Operation) -> Result<bool, String> {
    let Some(criteria) = &binding.criteria else { return Ok(true) };
    let matched = criteria.matches(attributes, operation).map_err(|failure| failure.message())?;
    Ok(matched.is_some())
}

/// The value of `namespaceObject`; null for cluster-scoped objects, including Namespaces.
fn namespace_of(attributes: &Attributes<'_>) -> Value {
    let object = attributes.namespace_object.as_ref().filter(|_| !attributes.is_namespace());
    object.and_then(|object| hanse_schema::json::parse(&object.bytes()).ok()).unwrap_or_default()
}

/// The required result type of conditions and validations.
const BOOL: &[Type] = &[Type::Bool];
/// The maximum number of variables in a policy. Each is compiled against all earlier ones, so more would take too long.
/// Upstream has no such limit.
const VARIABLES_MAX: usize = 1_000;
