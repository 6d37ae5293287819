//! `matchConditions`: expressions that must all be true for a webhook or a policy to run.

use hanse_cel::ty::Type;
use hanse_cel::value::Value as Cel;
use hanse_schema::cause::Cause;
use serde_json::Value;

use crate::activation::Activation;
use crate::environment::{ObjectTypes, OptionalVariables, environment};
use crate::expression::{CONDITIONS_COST_MAX, Expression};

/// The conditions of one webhook or policy.
#[derive(Debug)]
pub(crate) struct Conditions {
    expressions: Vec<Expression>,
    fails_open: bool,
}

impl Conditions {
    /// Compiles `matchConditions`.
    pub(crate) fn compile(list: Option<&Value>, params: bool, fails_open: bool) -> Self {
        let list = list.and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        let given = OptionalVariables { params, authorizer: true, mutation: false };
        // Most have no conditions, and building the environment takes time.
        let environment = (!list.is_empty()).then(|| environment(given, &ObjectTypes::default(), None));
        let expressions = environment.iter().flat_map(|environment| {
            let texts = list.iter().map(|condition| condition.get("expression").and_then(Value::as_str));
            texts.map(move |text| Expression::compile(environment, text.unwrap_or_default(), &[Type::Bool]))
        });
        Self { expressions: expressions.collect(), fails_open }
    }

    /// Whether there are no conditions.
    pub(crate) fn is_empty(&self) -> bool {
        self.expressions.is_empty()
    }

    /// Appends the expressions' compile errors to `causes`.
    pub(crate) fn causes(&self, field: &str, causes: &mut Vec<Cause>) {
        for (index, expression) in self.expressions.iter().enumerate() {
            causes.extend(expression.cause(format!("{field}[{index}].expression")));
        }
    }

    /// Whether all conditions are true. A false condition takes precedence over errors in others.
    ///
    /// # Errors
    /// A condition cannot be evaluated and `failurePolicy` is `Fail`.
    pub(crate) fn met(&self, activation: &Activation<'_>) -> Result<bool, String> {
        let mut budget = CONDITIONS_COST_MAX;
        let mut errors: Vec<String> = Vec::new();
        for expression in &self.expressions {
            match expression.evaluate(activation, &mut budget) {
                Ok(Ok(Cel::Bool(false))) => return Ok(false),
                Ok(Ok(_)) => {}
                Ok(Err(why)) if errors.contains(&why) => {}
                Ok(Err(why)) => errors.push(why),
                Err(over) if self.fails_open => {
                    tracing::debug!(%over, "conditions are not met");
                    return Ok(false);
                }
                Err(over) => return Err(over.to_string()),
            }
        }
        match errors.as_slice() {
            [] => Ok(true),
            _ if self.fails_open => Ok(false),
            [one] => Err(one.clone()),
            several => Err(format!("[{}]", several.join(", "))),
        }
    }
}
