//! Changes a kubeconfig in one atomic write.

use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, fchown};
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::{Context, Kubeconfig, read};
use crate::client::ClientError;
use crate::output::json_text;
use crate::yaml;

/// The directory of the kubeconfigs of single shells, below the user's home.
const SHELLS: &str = ".kube/cache/hanse";

impl Kubeconfig {
    /// Stores contexts, each with a cluster of the same name, and sets the current context.
    ///
    /// Writes everything to the first file, where kubectl keeps the current context. The entries shadow those of the
    /// same names in later files.
    pub(crate) fn switch(&self, contexts: &[(&str, &Context)], current: &str) -> Result<(), ClientError> {
        let path = self.files.iter().map(|(path, _)| path).find(|path| path.is_file());
        let path =
            path.ok_or_else(|| ClientError::Refused("the kubeconfig is no regular file: save it as one".to_owned()))?;
        // A credential plugin may have changed the file since it was loaded.
        let mut content = read(path)?;
        for (name, context) in contexts {
            insert(&mut content, name, context);
        }
        content["current-context"] = current.into();
        save(path, &content)
    }

    /// Puts a new, empty file before the others, so that [`Self::switch`] and kubectl write there. Returns the value of
    /// `KUBECONFIG` for all files.
    ///
    /// The file is in the user's home: in a shared directory, another user could take its name after a clean-up.
    pub(crate) fn add_first_file(&mut self) -> Result<PathBuf, ClientError> {
        let home = std::env::home_dir()
            .ok_or_else(|| ClientError::Refused("there is no home directory: set HOME".to_owned()))?;
        let directory = home.join(SHELLS);
        let create = || -> io::Result<PathBuf> {
            DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
            Ok(tempfile::Builder::new().prefix("shell-").tempfile_in(&directory)?.keep()?.1)
        };
        let first = create().map_err(|source| ClientError::File { path: directory.clone(), source })?;
        self.files.insert(0, (first, Value::Null));
        let paths = self.files.iter().map(|(path, _)| std::path::absolute(path).unwrap_or_else(|_| path.clone()));
        let list = std::env::join_paths(paths).map(PathBuf::from);
        list.or(Err(ClientError::Refused("KUBECONFIG cannot name a path with a colon: move the kubeconfig".to_owned())))
    }
}

/// Adds or replaces a context, and a cluster of the same name.
pub(super) fn insert(content: &mut Value, name: &str, context: &Context) {
    *entry(content, "cluster", name) = context.cluster.clone();
    let fields = entry(content, "context", name);
    fields["cluster"] = name.into();
    fields["user"] = context.user_name.as_str().into();
    fields["namespace"] = context.namespace.as_str().into();
    fields.as_object_mut().into_iter().for_each(|fields| fields.retain(|_, value| *value != ""));
}

/// Formats a kubeconfig.
pub(crate) fn text(content: &Value) -> String {
    yaml::written(content).unwrap_or_else(|| json_text(&format!("{content:#}\n")).into_owned())
}

pub(super) fn save(path: &Path, content: &Value) -> Result<(), ClientError> {
    replace(path, &text(content)).map_err(|source| ClientError::File { path: path.to_owned(), source })
}

/// Returns the fields of a `cluster`, `context`, `user` or `extension`. Creates the entry if there is none of this name.
pub(super) fn entry<'a>(content: &'a mut Value, kind: &str, name: &str) -> &'a mut Value {
    let list = &mut content[format!("{kind}s")];
    let mut entries = list.as_array().cloned().unwrap_or_default();
    let at = entries.iter().rposition(|entry| entry["name"] == name).unwrap_or_else(|| {
        entries.push(json!({"name": name}));
        entries.len() - 1
    });
    *list = entries.into();
    let fields = &mut list[at][kind];
    if !fields.is_object() {
        *fields = json!({});
    }
    fields
}

/// Replaces a file, following symlinks, and keeps its mode and its owner.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    let path = fs::canonicalize(path)?;
    // Opening for writing checks the permission: a rename would also replace a read-only file.
    let mut file = OpenOptions::new().write(true).open(&path)?;
    match rename_onto(&path, &file, text) {
        // Falls back to writing in place: the file is a mount point, as in a container, or it or its directory belongs
        // to another user.
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::ResourceBusy | ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem
            ) =>
        {
            file.write_all(text.as_bytes())?;
            file.set_len(text.len() as u64)?;
            file.sync_all()
        }
        renamed => renamed,
    }
}

fn rename_onto(path: &Path, old: &File, text: &str) -> io::Result<()> {
    let (mut new, old) = (tempfile::NamedTempFile::new_in(path.parent().unwrap_or(path))?, old.metadata()?);
    fchown(new.as_file(), Some(old.uid()), Some(old.gid()))?;
    new.as_file().set_permissions(old.permissions())?;
    new.write_all(text.as_bytes())?;
    new.as_file().sync_all()?;
    new.persist(path)?;
    Ok(())
}
