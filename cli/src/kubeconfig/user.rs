//! Adds a user with its contexts to a kubeconfig, which need not exist yet.

use std::fs::{DirBuilder, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

use hanse_schema::value::items;
use serde_json::Value;

use super::regions::Region;
use super::write::{entry, insert, save};
use super::{Context, Kubeconfig, read};
use crate::client::ClientError;

impl Kubeconfig {
    /// All contexts that can be used.
    pub(crate) fn contexts(&self) -> impl Iterator<Item = Context> {
        let entries = self.files.iter().flat_map(|(_, content)| items(&content["contexts"]));
        entries.filter_map(|entry| self.context(Some(entry["name"].as_str()?)).ok())
    }

    /// The first of the contexts that these would replace.
    ///
    /// # Errors
    /// A name belongs to another server, or to a user that is not replaceable.
    pub(crate) fn replaced(
        &self,
        contexts: &[Context],
        is_replaceable: impl Fn(&Value) -> bool,
    ) -> Result<Option<Context>, ClientError> {
        let mut first = None;
        for Context { name, user_name, .. } in contexts {
            let former = self.context(Some(name)).ok();
            let namesake = self.entry("user", user_name).map(|(_, user)| user);
            if former.iter().map(|former| &former.user).chain(&namesake).any(|user| !is_replaceable(user)) {
                return Err(ClientError::Refused(format!(
                    "the kubeconfig has other credentials for the context {name:?}, and keeps them: give a --prefix, or \
                     --kubeconfig FILE"
                )));
            }
            first = first.or(former);
        }
        for context in contexts {
            let region = Region { name: context.name.clone(), server: context.server().0.to_owned() };
            self.place_of(&context.name, &region)?;
        }
        Ok(first)
    }

    /// Stores contexts with their clusters and their user in the first file, and makes the first one current. Returns
    /// that file.
    pub(crate) fn add(&self, contexts: &[Context]) -> Result<&Path, ClientError> {
        let missing = || ClientError::Refused("there is no home directory: give --kubeconfig FILE".to_owned());
        let (path, _) = self.files.first().ok_or_else(missing)?;
        create(path).map_err(|source| ClientError::File { path: path.clone(), source })?;
        let mut content = read(path)?;
        for context in contexts {
            insert(&mut content, &context.name, context);
        }
        if let Some(first) = contexts.first() {
            *entry(&mut content, "user", &first.user_name) = first.user.clone();
            content["current-context"] = first.name.as_str().into();
        }
        save(path, &content)?;
        Ok(path)
    }
}

/// Creates a missing file and its directories, for their owner only.
fn create(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path.parent().unwrap_or(path))?;
    let file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
    if file.metadata()?.is_file() { Ok(()) } else { Err(io::Error::other("it is no regular file")) }
}
