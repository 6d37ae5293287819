//! Tracks the mutating steps to reinvoke because a later step changed the object (`reinvocationPolicy: IfNeeded`).
//! Webhooks and policies follow the same rules, with separate state.

use std::collections::BTreeSet;

use hanse_store::state::State;
use serde_json::Value;

use crate::warnings::Warnings;

/// The state that either the webhooks or the policies keep between the two rounds.
#[derive(Debug, Default)]
pub(crate) struct Reinvocation {
    /// The object at the end of the previous round.
    last: Value,
    /// Steps to reinvoke if the object changes after them.
    invoked: BTreeSet<String>,
    /// Steps due for reinvocation.
    again: BTreeSet<String>,
}

/// One of the two rounds of mutating steps.
pub(crate) struct Round<'a> {
    pub(crate) state: &'a State,
    /// Whether this is the second round.
    pub(crate) again: bool,
    pub(crate) steps: &'a mut Reinvocation,
    pub(crate) warnings: &'a mut Warnings,
}

impl Reinvocation {
    /// Starts the second round. If the object changed since the end of the first, every reinvocable step becomes due.
    pub(crate) fn begin(&mut self, object: &Value) {
        if self.last != *object {
            self.changed();
        }
    }

    /// Records the object at the end of a round.
    pub(crate) fn end(&mut self, object: &Value) {
        self.last = object.clone();
    }

    /// Records that a step changed the object.
    pub(crate) fn changed(&mut self) {
        self.again.append(&mut self.invoked);
    }

    /// Records that a reinvocable step ran.
    pub(crate) fn invoked(&mut self, step: String) {
        self.invoked.insert(step);
    }

    /// Whether the second round runs `step`. No step runs for the first time in that round.
    pub(crate) fn asks(&self, step: &str) -> bool {
        self.again.contains(step)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Reinvocation;

    #[test]
    fn a_step_is_asked_again_when_a_later_one_changes_the_object() {
        let mut steps = Reinvocation::default();
        steps.invoked("first".into());
        steps.changed();
        steps.invoked("second".into());
        steps.end(&json!({"a": 1}));
        steps.begin(&json!({"a": 1}));
        assert!(steps.asks("first") && !steps.asks("second") && !steps.asks("third"));
        steps.begin(&json!({"a": 2}));
        assert!(steps.asks("first") && steps.asks("second"), "somebody else has changed it");
    }
}
