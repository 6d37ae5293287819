//! The CEL activation: the variable bindings that a policy's expressions see for one request.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;

use hanse_cel::budget::{Budget, EvalError, MemoryBudget};
use hanse_cel::interpret::Variables;
use hanse_cel::library::authorizer::{request_resource, variable};
use hanse_cel::value::Value;
use hanse_cel::value::authorizer::{Authorizer, ResourceTarget};
use serde_json::Value as Json;

use crate::attributes::Attributes;
use crate::environment::NAMESPACE_SHAPE;
use crate::expression::{CALL_COST_MAX, POLICY_COST_MAX, Variable};

/// The bindings for one evaluation of one policy. The policy's variables are evaluated lazily.
pub(crate) struct Activation<'a> {
    props: &'a Props<'a>,
    /// The policy's variables.
    variables: &'a [Variable],
    known: RefCell<BTreeMap<Box<str>, Result<Value<'a>, EvalError>>>,
    /// The cost of the variables evaluated since the last `take_cost`.
    cost: Cell<u64>,
    /// The remaining nesting depth. A variable's expression counts as nested in the expression that uses it.
    depth_left: Cell<usize>,
    /// Shared by all expressions, because the values of variables stay until the activation ends.
    pub(crate) memory: MemoryBudget,
}

/// The request's values in an activation.
pub(crate) struct Props<'a> {
    pub(crate) object: &'a Json,
    pub(crate) old: &'a Json,
    pub(crate) request: &'a Json,
    pub(crate) params: &'a Json,
    /// The Namespace object; null for a cluster-scoped object.
    pub(crate) namespace: &'a Json,
    pub(crate) authorizer: Arc<dyn Authorizer>,
    pub(crate) resource: ResourceTarget,
}

impl<'a> Activation<'a> {
    /// Creates an activation with none of `variables` evaluated yet.
    pub(crate) fn new(props: &'a Props<'a>, variables: &'a [Variable]) -> Self {
        let depth_left = Cell::new(DEPTH_MAX);
        Self {
            props,
            variables,
            known: RefCell::default(),
            cost: Cell::new(0),
            depth_left,
            memory: MemoryBudget::default(),
        }
    }

    /// Returns the cost of the variables evaluated since the last call, and resets it.
    pub(crate) fn take_cost(&self) -> u64 {
        self.cost.take()
    }

    fn variable(&self, name: &str) -> Result<Option<Value<'a>>, EvalError> {
        if let Some(known) = self.known.borrow().get(name) {
            return known.clone().map(Some);
        }
        // If two variables have the same name, the later one wins.
        let Some(variable) = self.variables.iter().rev().find(|variable| *variable.name == *name) else {
            return Ok(None);
        };
        let value = self.evaluate(variable);
        if !matches!(value, Err(EvalError::Cost)) {
            self.known.borrow_mut().insert(name.into(), value.clone());
        }
        value.map(Some)
    }

    fn evaluate(&self, variable: &Variable) -> Result<Value<'a>, EvalError> {
        let name = hanse_schema::cause::quote(&variable.name);
        let program = variable
            .expression
            .program()
            .map_err(|why| EvalError::other(format!("composited variable {name} fails to compile: {why}")))?;
        if self.cost.get() > POLICY_COST_MAX {
            return Err(EvalError::Cost);
        }
        let depth = self.depth_left.get();
        let Some(left) = depth.checked_sub(variable.expression.depth()) else {
            return Err(EvalError::other(format!("composited variable {name} is nested too deep")));
        };
        let mut budget = Budget::new(CALL_COST_MAX);
        self.depth_left.set(left);
        let value = program.evaluate_within(self, &mut budget, &self.memory);
        self.depth_left.set(depth);
        self.cost.set(self.cost.get().saturating_add(CALL_COST_MAX - budget.left()));
        value.map_err(|error| EvalError::other(format!("composited variable {name} fails to evaluate: {error}")))
    }
}

impl<'a> Variables<'a> for Activation<'a> {
    fn get(&self, name: &str) -> Result<Option<Value<'a>>, EvalError> {
        let props = self.props;
        Ok(Some(match name {
            "object" => Value::from_dyn(props.object),
            "oldObject" => Value::from_dyn(props.old),
            "request" => Value::from_dyn(props.request),
            "params" => Value::from_dyn(props.params),
            "namespaceObject" => Value::from_json(props.namespace, &NAMESPACE_SHAPE)?,
            "authorizer" => variable(Arc::clone(&props.authorizer)),
            "authorizer.requestResource" => request_resource(Arc::clone(&props.authorizer), props.resource.clone()),
            "variables" => Value::Scope("variables"),
            _ => match name.strip_prefix("variables.") {
                Some(name) => return self.variable(name),
                None => return Ok(None),
            },
        }))
    }
}

/// The request's resource, for `authorizer.requestResource`.
pub(crate) fn resource_target(attributes: &Attributes<'_>) -> ResourceTarget {
    let kind = attributes.context.kind;
    ResourceTarget {
        group: (*kind.group).into(),
        resource: (*kind.plural).into(),
        subresource: attributes.subresource().into(),
        namespace: attributes.namespace.as_str().into(),
        name: attributes.name.as_str().into(),
        ..ResourceTarget::default()
    }
}

/// The maximum nesting depth. Expressions are evaluated recursively on the stack of the request's task, and a single
/// expression may already be 250 deep.
const DEPTH_MAX: usize = 250;
