//! Field managers of the `scale` subresource: the owner of an object's replica count also owns `spec.replicas` of its
//! `Scale`.
//!
//! Source: `util/managedfields/scalehandler.go` of apimachinery.

use std::collections::BTreeMap;

use serde_json::Value;

use super::entry;
use super::manager::Manager;
use super::path::PathElement;
use super::set::Set;

/// An object that has a `scale` subresource.
#[derive(Clone, Copy, Debug)]
pub struct Scaled<'a> {
    /// `managedFields` of the object.
    pub entries: Option<&'a Value>,
    /// Version in which the object is written.
    pub api_version: &'a str,
    /// The path of the replica count in each version of the kind. Empty for a version without `scale`.
    pub paths: &'a [(&'a str, &'a [&'a str])],
}

impl Scaled<'_> {
    /// Returns `managedFields` of the `Scale`, or `None` if no manager owns the replica count.
    ///
    /// # Errors
    /// The object's `managedFields` are malformed.
    pub fn to_scale(&self) -> Result<Option<Value>, String> {
        let mut managers = entry::decode(self.entries)?;
        managers.retain(|manager| {
            let path = self.path(&manager.api_version);
            path.is_some_and(|path| manager.set.has(&path))
        });
        for manager in &mut managers {
            manager.set = Set::of_names(&[&IN_SCALE]);
            SCALE_VERSION.clone_into(&mut manager.api_version);
        }
        Ok(encode(managers))
    }

    /// Returns `managedFields` of the object after a write of a `Scale` with the entries `scale`.
    ///
    /// # Errors
    /// The entries of the object or of the `Scale` are malformed.
    pub fn to_object(&self, scale: Option<&Value>) -> Result<Option<Value>, String> {
        let in_scale: Vec<_> = IN_SCALE.iter().map(|name| PathElement::field(name)).collect();
        let own = entry::decode(self.entries)?;
        let times: BTreeMap<_, _> =
            own.iter().map(|manager| (manager.identity.sort_key(), manager.time.clone())).collect();
        let scale = entry::decode(scale)?;
        let mut scale: BTreeMap<_, _> =
            scale.into_iter().map(|manager| (manager.identity.sort_key(), manager)).collect();
        let mut managers = BTreeMap::new();
        for mut manager in own {
            let key = manager.identity.sort_key();
            let Some(path) = self.path(&manager.api_version) else { continue };
            // A manager that is no longer in the `Scale` has lost the replica count.
            if manager.set.has(&path) && scale.remove(&key).is_none() {
                let mut lost = Set::new();
                lost.insert(&path);
                manager.set = manager.set.difference(&lost);
                if manager.set.is_empty() {
                    continue;
                }
            }
            managers.insert(key, manager);
        }
        let path = self.path(self.api_version).unwrap_or_default();
        for (key, mut manager) in scale.into_iter().filter(|(_, manager)| manager.set.has(&in_scale)) {
            manager.set = Set::new();
            manager.set.insert(&path);
            self.api_version.clone_into(&mut manager.api_version);
            manager.time = times.get(&key).cloned().flatten();
            managers.insert(key, manager);
        }
        Ok(encode(managers.into_values().collect()))
    }

    fn path(&self, api_version: &str) -> Option<Vec<PathElement>> {
        let (_, path) = self.paths.iter().find(|(version, _)| *version == api_version)?;
        Some(path.iter().map(|name| PathElement::field(name)).collect())
    }
}

fn encode(managers: Vec<Manager>) -> Option<Value> {
    (!managers.is_empty()).then(|| entry::encode(managers))
}

const SCALE_VERSION: &str = "autoscaling/v1";

const IN_SCALE: [&str; 2] = ["spec", "replicas"];
