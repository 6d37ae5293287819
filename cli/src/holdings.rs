//! What a name holds in the federation, as the daemon reports it for `hanse user` and `hanse revoke --all`.

use std::collections::BTreeSet;

use serde::Deserialize;

/// The fields of a response that tell what a name holds. An older daemon sends only `granted`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(crate) struct Holdings {
    /// The workspaces with grants, also those that are known only from the copy of an absent region.
    granted: Vec<String>,
    pub(crate) holdings: Vec<Holding>,
    pub(crate) incomplete: Vec<Incomplete>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Holding {
    pub(crate) workspace: String,
    /// `grant`, `certificate` or `home`.
    pub(crate) kind: String,
    pub(crate) role: Option<String>,
    pub(crate) object: String,
}

/// A region whose part is missing.
#[derive(Debug, Deserialize)]
pub(crate) struct Incomplete {
    pub(crate) region: String,
    pub(crate) error: String,
    /// Whether it does its part by itself later.
    pub(crate) follows: bool,
}

impl Holdings {
    /// The workspaces with grants for the name.
    pub(crate) fn granted(&self) -> Option<String> {
        Some(self.granted.join(", ")).filter(|paths| !paths.is_empty())
    }

    /// The name's home.
    pub(crate) fn home(&self) -> Option<String> {
        self.workspaces("home")
    }

    /// The workspaces that have signed a certificate for the name.
    pub(crate) fn certified(&self) -> Option<String> {
        self.workspaces("certificate")
    }

    /// One line for each region in which the name may hold more.
    pub(crate) fn unasked(&self) -> Vec<String> {
        self.incomplete.iter().map(|part| format!("the name may hold more in region {}", part.region)).collect()
    }

    fn workspaces(&self, kind: &str) -> Option<String> {
        let of_kind = self.holdings.iter().filter(|holding| holding.kind == kind);
        let paths: BTreeSet<&str> = of_kind.map(|holding| holding.workspace.as_str()).collect();
        Some(Vec::from_iter(paths).join(", ")).filter(|paths| !paths.is_empty())
    }
}
