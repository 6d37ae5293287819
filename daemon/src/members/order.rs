//! Argument types of the admin requests that change members and regions.

use hanse_store::roster::MemberRole;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The checks that the removal of a region skips: `false`, `true` or `"only-here"`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(try_from = "Value")]
pub(crate) enum Force {
    /// Skips no check.
    #[default]
    Nothing,
    /// Removes the region even if it is the home of workspaces, which are lost.
    Workspaces,
    /// Also allows removing a region that `root` has left unnoticed. Only the region of the daemon that receives the request forgets the
    /// other one.
    OnlyHere,
}

impl TryFrom<Value> for Force {
    type Error = String;

    fn try_from(value: Value) -> Result<Self, String> {
        match &value {
            Value::Bool(false) => Ok(Self::Nothing),
            Value::Bool(true) => Ok(Self::Workspaces),
            Value::String(word) if word == "only-here" => Ok(Self::OnlyHere),
            other => Err(format!("force is {other}, and can be false, true or \"only-here\"")),
        }
    }
}

/// A member's role, as administrators write it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Role {
    /// Follows without a vote.
    Learner,
    /// Votes.
    Voter,
}

impl Role {
    /// Converts the roster's role.
    pub(crate) const fn of(role: MemberRole) -> Self {
        match role {
            MemberRole::Learner => Self::Learner,
            MemberRole::Voter => Self::Voter,
        }
    }
}

impl From<Role> for MemberRole {
    fn from(role: Role) -> Self {
        match role {
            Role::Learner => Self::Learner,
            Role::Voter => Self::Voter,
        }
    }
}
