//! Mutating admission policies.

use std::sync::Arc;

use hanse_cel::environment::Environment;
use hanse_cel::ty::{ObjectType, Type};
use hanse_cel::value::Value as Cel;
use hanse_cel::value::list::List;
use hanse_cel::value::map::{Key as MapKey, Map};
use hanse_schema::apply::configuration::lay;
use hanse_schema::cause::quote;
use hanse_schema::kind::Kind;
use hanse_schema::metadata;
use hanse_schema::patch::error::PatchError;
use hanse_schema::patch::json_patch;
use hanse_store::state::State;
use serde_json::{Map as JsonMap, Value};

use crate::activation::{Activation, Props, resource_target};
use crate::attributes::{Attributes, Operation};
use crate::authorizer;
use crate::expression::{Expression, POLICY_COST_MAX};
use crate::policy::params::{self, Failure};
use crate::policy::validating::details;
use crate::policy::{AdmissionPolicies, MUTATING, MUTATING_BINDINGS, Policy, PolicyBinding, binds, namespace_of};
use crate::reinvocation::Round;
use crate::version;
use hanse_api_http::memory;
use hanse_api_http::status::{ApiError, Denial};

/// One change that a policy makes.
#[derive(Debug)]
pub(crate) struct Mutation {
    form: PatchKind,
    expression: Expression,
}

/// The patch type of a mutation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PatchKind {
    /// An apply configuration, merged into the object.
    ApplyConfiguration,
    /// A list of JSON Patch operations.
    JsonPatch,
}

impl Mutation {
    /// Compiles a mutation. Returns `None` if it has no expression for its `patchType`.
    pub(crate) fn compile(mutation: &Value, environment: &Environment) -> Option<Self> {
        let source = |field: &str| mutation.get(field)?.get("expression")?.as_str();
        let object =
            |name: &str| Type::Object(Arc::new(ObjectType { name: name.into(), fields: [].into(), open: true }));
        let (form, source, ty) = match mutation.get("patchType")?.as_str()? {
            "JSONPatch" => (PatchKind::JsonPatch, source("jsonPatch")?, Type::List(Arc::new(object("JSONPatch")))),
            "ApplyConfiguration" => (PatchKind::ApplyConfiguration, source("applyConfiguration")?, object("Object")),
            _ => return None,
        };
        Some(Self { form, expression: Expression::compile(environment, source, &[ty]) })
    }

    pub(crate) fn form(&self) -> PatchKind {
        self.form
    }

    pub(crate) fn expression(&self) -> &Expression {
        &self.expression
    }
}

/// A policy with one of its bindings and one parameter, for an operation that both match.
struct Invocation {
    policy: Arc<Policy>,
    binding: Arc<PolicyBinding>,
    param: Value,
    kind: Arc<Kind>,
}

/// A policy that is misconfigured or failed to evaluate.
struct PolicyError {
    message: String,
    invalid: bool,
}

impl PolicyError {
    fn new(policy: &Policy, binding: Option<&PolicyBinding>, why: &str, invalid: bool) -> Option<Self> {
        let message = match binding {
            Some(binding) => {
                format!("policy '{}' with binding '{}' denied request: {why}", policy.name, binding.name)
            }
            None => format!("policy {} denied request: {why}", quote(&policy.name)),
        };
        (!policy.fails_open).then_some(Self { message, invalid })
    }
}

impl AdmissionPolicies {
    /// Runs the matching policies on the object in name order. Returns whether any changed it.
    ///
    /// # Errors
    /// A policy with `failurePolicy: Fail` cannot be evaluated, or produces an object that is not of the kind.
    pub(crate) async fn mutate(
        &self,
        attributes: &Attributes<'_>,
        operation: &mut Operation,
        round: Round<'_>,
    ) -> Result<bool, ApiError> {
        let Round { state, again, steps, .. } = round;
        if again {
            steps.begin(&operation.object);
        }
        let mut errors = Vec::new();
        let mut invocations = Vec::new();
        for (policy, bindings) in self.bound(state, &attributes.origin, MUTATING, MUTATING_BINDINGS) {
            let found = invoked(attributes, operation, state, &policy, &bindings, &mut errors);
            invocations.extend(found.await?);
        }
        let namespace = namespace_of(attributes);
        let mut any = false;
        for invocation in invocations {
            let id = invocation.id();
            let turn = Turn { namespace: &namespace, only_conditions: again && !steps.asks(&id) };
            let changed = invocation.run(attributes, operation, turn, &mut errors).await?;
            let Some(changed) = changed else { continue };
            if changed {
                steps.changed();
                any = true;
            }
            if invocation.policy.reinvoked {
                steps.invoked(id);
            }
        }
        steps.end(&operation.object);
        if errors.is_empty() { Ok(any) } else { Err(denied(attributes, operation, &errors)) }
    }
}

/// The invocations of one policy: one for each matching binding and parameter.
async fn invoked(
    attributes: &Attributes<'_>,
    operation: &Operation,
    state: &State,
    policy: &Arc<Policy>,
    bindings: &[Arc<PolicyBinding>],
    errors: &mut Vec<PolicyError>,
) -> Result<Vec<Invocation>, ApiError> {
    let mut misconfigured = |binding: Option<&PolicyBinding>, why: String| {
        let what = if binding.is_some() { "binding" } else { "policy" };
        errors.extend(PolicyError::new(policy, binding, &format!("failed to configure {what}: {why}"), false));
    };
    let matched = policy.criteria.matches(attributes, operation).map_err(|failure| failure.message());
    let kind = match matched {
        Ok(None) => return Ok(Vec::new()),
        Ok(Some(kind)) => params::find(attributes, state, policy.param_kind.as_ref()).map(|found| (kind, found)),
        Err(why) => Err(why),
    };
    let (kind, found) = match kind {
        Ok(both) => both,
        Err(why) => {
            misconfigured(None, why);
            return Ok(Vec::new());
        }
    };
    let mut invocations = Vec::new();
    for binding in bindings {
        let params = match binds(binding, attributes, operation) {
            Ok(false) => continue,
            Ok(true) => params::collect(attributes, state, found.as_ref(), binding.param_ref.as_ref()).await,
            Err(why) => Err(Failure::Misconfigured(why)),
        };
        match params {
            Ok(params) => invocations.extend(params.into_iter().map(|param| Invocation {
                policy: Arc::clone(policy),
                binding: Arc::clone(binding),
                param,
                kind: Arc::clone(&kind),
            })),
            Err(Failure::Misconfigured(why)) => misconfigured(Some(binding), why),
            Err(Failure::Refused(refusal)) => return Err(refusal),
        }
    }
    Ok(invocations)
}

/// The inputs of one run of an invocation.
#[derive(Clone, Copy)]
struct Turn<'a> {
    /// The namespace of the operation, or null.
    namespace: &'a Value,
    /// Whether the mutations are skipped in this round. The conditions are still evaluated, as upstream does.
    only_conditions: bool,
}

impl Invocation {
    /// Identifies the invocation within a request.
    fn id(&self) -> String {
        let (namespace, name) = (metadata::namespace(&self.param), metadata::name(&self.param));
        format!("{}/{}/{namespace}/{name}", self.policy.name, self.binding.name)
    }

    /// Runs the mutations and returns whether the object changed. Returns `None` if the conditions do not hold, or if
    /// this is the second round and no reinvocation is due.
    async fn run(
        &self,
        attributes: &Attributes<'_>,
        operation: &mut Operation,
        Turn { namespace, only_conditions }: Turn<'_>,
        errors: &mut Vec<PolicyError>,
    ) -> Result<Option<bool>, ApiError> {
        let (policy, binding) = (&*self.policy, &*self.binding);
        let request = Value::Object(attributes.request(&self.kind));
        let mut shown = version::both(attributes, operation, &self.kind).await?;
        let null = Value::Null;
        let authorizer = authorizer::of(attributes.context);
        let resource = resource_target(attributes);
        let mut any = false;
        for (index, mutation) in policy.mutations.iter().enumerate() {
            let made = {
                let props = Props {
                    object: shown.object.as_ref().unwrap_or(&null),
                    old: shown.old.as_ref().unwrap_or(&null),
                    request: &request,
                    params: &self.param,
                    namespace,
                    authorizer: Arc::clone(&authorizer),
                    resource: resource.clone(),
                };
                if index == 0 {
                    match policy.conditions.met(&Activation::new(&props, &policy.variables)) {
                        Ok(true) if only_conditions => return Ok(None),
                        Ok(true) => {}
                        Ok(false) => return Ok(None),
                        Err(why) => {
                            errors.extend(PolicyError::new(policy, Some(binding), &why, true));
                            return Ok(None);
                        }
                    }
                }
                let Some(object) = &shown.object else { continue };
                made(policy, mutation, &props, object, &self.kind)
            };
            tokio::task::yield_now().await;
            let (Some(object), made) = (&shown.object, made) else { continue };
            match made {
                Ok(None) => {}
                Ok(Some(made)) => {
                    let (changed, taken) =
                        version::taken(attributes.context, &self.kind, &operation.object, object, &made).await?;
                    any |= changed;
                    memory::reserve_object(&taken)?;
                    operation.object = taken;
                    shown.object = Some(version::shown(attributes.context, &self.kind, &operation.object).await?);
                }
                Err(why) => errors.extend(PolicyError::new(policy, Some(binding), &why, true)),
            }
        }
        Ok(Some(any))
    }
}

/// Returns the object after a mutation, or `None` if a JSON Patch `test` fails.
fn made(
    policy: &Policy,
    mutation: &Mutation,
    props: &Props<'_>,
    object: &Value,
    kind: &Kind,
) -> Result<Option<Value>, String> {
    if let Some(fault) = mutation.expression.fault() {
        return Err(fault.to_owned());
    }
    let activation = Activation::new(props, &policy.variables);
    let value = mutation.expression.evaluate(&activation, &mut { POLICY_COST_MAX });
    let value = value.map_err(|over| over.to_string())??;
    match mutation.form {
        PatchKind::ApplyConfiguration => configured(&value, object, kind).map(Some),
        PatchKind::JsonPatch => patched(&value, object),
    }
}

/// Merges an apply configuration into the object.
fn configured(value: &Cel<'_>, object: &Value, kind: &Kind) -> Result<Value, String> {
    // The conversion comes first, because it limits the size of a value whose parts are shared.
    let Ok(Value::Object(mut configuration)) = value.to_json() else {
        return Err("unsupported return type from ApplyConfiguration expression".to_owned());
    };
    let mut wrong = Vec::new();
    check_names(value, "Object", &mut wrong);
    if !wrong.is_empty() {
        return Err(format!("type mismatch: {}", wrong.join("\n")));
    }
    for field in ["apiVersion", "kind"] {
        if let Some(own) = object.get(field) {
            configuration.insert(field.to_owned(), own.clone());
        }
    }
    let shape = (&kind.shape).into();
    lay(shape, object, &Value::Object(configuration)).map_err(|why| format!("error applying patch: {why}"))
}

/// Applies the JSON Patch that an expression returned. A failed `test` leaves the object unchanged.
fn patched(value: &Cel<'_>, object: &Value) -> Result<Option<Value>, String> {
    let Cel::List(list) = value else {
        return Err("type mismatch: JSONPatchType.expression should evaluate to array".to_owned());
    };
    // Limits the size of all operations together: a cheap list can repeat one operation without end.
    json(value)?;
    let mut operations = Vec::with_capacity(list.len());
    for entry in list.iter() {
        let entry = entry.map_err(|error| error.to_string())?;
        let Cel::Map(entry @ Map::Struct(_)) = &entry else {
            return Err("type mismatch: JSONPatchType.expression should evaluate to array of JSONPatch".to_owned());
        };
        operations.push(operation(entry)?);
    }
    match json_patch::apply(object, &Value::Array(operations)) {
        Ok(made) => Ok(Some(made)),
        Err(PatchError::Inapplicable(why)) if why.starts_with("testing ") || why.starts_with("error in test ") => {
            Ok(None)
        }
        Err(error) => Err(format!("JSON Patch: {error}")),
    }
}

fn operation(entry: &Map<'_>) -> Result<Value, String> {
    let field = |name: &str| entry.field(name).map_err(|error| error.to_string());
    let mut operation = JsonMap::new();
    for name in ["op", "path", "from"] {
        let text = match field(name)? {
            Some(Cel::String(text)) => text.to_string(),
            _ => String::new(),
        };
        if !text.is_empty() || name != "from" {
            operation.insert(name.to_owned(), Value::from(text));
        }
    }
    if let Some(value) = field("value")? {
        if let Cel::Map(Map::Struct(made)) = &value {
            let mut wrong = Vec::new();
            check_names(&value, &made.type_name, &mut wrong);
            if !wrong.is_empty() {
                return Err(format!("type mismatch: {}", wrong.join("\n")));
            }
        }
        operation.insert("value".to_owned(), json(&value)?);
    }
    Ok(Value::Object(operation))
}

fn json(value: &Cel<'_>) -> Result<Value, String> {
    value.to_json().map_err(|error| {
        format!("JSONPath valueExpression evaluated to a type that could not marshal to JSON: {error}")
    })
}

/// The number of wrong type names that an error lists.
const WRONG_NAMES_MAX: usize = 10;

/// Checks that each nested object's type is named after its field path. The type checker does not enforce this.
fn check_names(value: &Cel<'_>, expected: &str, wrong: &mut Vec<String>) {
    match value {
        Cel::Map(Map::Struct(object)) => {
            if *object.type_name != *expected && wrong.len() < WRONG_NAMES_MAX {
                wrong.push(format!(
                    "unexpected type name {}, expected {}, which matches field name path from root Object type",
                    quote(&object.type_name),
                    quote(expected)
                ));
            }
            for (name, field) in &object.fields {
                check_names(field, &format!("{expected}.{name}"), wrong);
            }
        }
        Cel::Map(Map::Owned(entries)) => {
            entries.iter().for_each(|(_, entry): (&MapKey<'_>, &Cel<'_>)| check_names(entry, expected, wrong));
        }
        Cel::List(list) => check_elements(list, expected, wrong),
        Cel::Optional(Some(value)) => check_names(value, expected, wrong),
        _ => {}
    }
}

fn check_elements(list: &List<'_>, expected: &str, wrong: &mut Vec<String>) {
    list.iter().filter_map(Result::ok).for_each(|element| check_names(&element, expected, wrong));
}

/// The denial for policies that failed. As upstream, the message and reason come from the first error, and the code is
/// always 403.
fn denied(attributes: &Attributes<'_>, operation: &Operation, errors: &[PolicyError]) -> ApiError {
    let messages: Vec<String> = errors.iter().map(|error| error.message.clone()).collect();
    let invalid = errors.first().is_some_and(|error| error.invalid);
    ApiError::Denied(Box::new(Denial {
        code: 403,
        reason: if invalid { "Invalid" } else { "Forbidden" }.to_owned(),
        message: messages.first().cloned().unwrap_or_default(),
        details: Some(details(&attributes.subject_of(&operation.object), &messages)),
    }))
}
