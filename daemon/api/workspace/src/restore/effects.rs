//! What the copy of a workspace starts outside the federation: it is a new consumer of each export that it binds, and it
//! calls the original's webhooks.

use std::collections::BTreeMap;

use hanse_api_export::system;
use hanse_api_kinds::binding::Binding;
use hanse_base::id::ClusterId;
use hanse_schema::export::{BINDINGS, shown_name};
use hanse_store::key::Key;
use serde_json::Value;

/// The end of the names of both resources of webhook configurations.
const WEBHOOKS: &str = "webhookconfigurations.admissionregistration.k8s.io";
/// The most lines that a message has.
const LINES_MAX: usize = 50;

/// The bindings and webhooks of a backup, by logical cluster.
#[derive(Debug, Default)]
pub struct Effects(BTreeMap<ClusterId, Consumer>);

#[derive(Debug, Default)]
struct Consumer {
    bindings: Vec<Binding>,
    /// The number of objects of each bound resource, by storage name.
    objects: BTreeMap<String, u64>,
    webhooks: u64,
}

impl Effects {
    /// Looks at one object of the backup.
    pub fn note(&mut self, key: &Key, bytes: &[u8]) {
        let resource = key.resource();
        if resource == BINDINGS {
            let object: Value = hanse_schema::json::parse(bytes).unwrap_or_default();
            let binding = Binding::of(&object);
            if !is_built_in(&binding) {
                self.0.entry(key.cluster()).or_default().bindings.push(binding);
            }
        } else if resource.contains(':') {
            *self.0.entry(key.cluster()).or_default().objects.entry(resource.to_owned()).or_default() += 1;
        } else if resource.ends_with(WEBHOOKS) {
            self.0.entry(key.cluster()).or_default().webhooks += 1;
        }
    }

    /// One line for each effect. `path_of` gives the path of a logical cluster's copy, or `None` if that has no effects.
    pub fn lines(&self, path_of: impl Fn(&ClusterId) -> Option<String>) -> Vec<String> {
        let mut lines = Vec::new();
        for (id, consumer) in &self.0 {
            let Some(path) = path_of(id) else { continue };
            lines.extend(consumer.bindings.iter().map(|binding| consumer.line(&path, binding)));
            if consumer.webhooks > 0 {
                lines.push(format!("{path} calls the original's webhooks (configurations: {})", consumer.webhooks));
            }
        }

        if lines.len() > LINES_MAX {
            let more = lines.split_off(LINES_MAX).len();
            lines.push(format!("and {more} more"));
        }
        lines
    }
}

impl Consumer {
    fn line(&self, path: &str, binding: &Binding) -> String {
        let count = |storage: &String| Some(format!("{} {}", self.objects.get(storage)?, shown_name(storage)));
        let counts: Vec<String> = binding.resources.iter().filter_map(count).collect();
        let objects = if counts.is_empty() { "no objects yet".to_owned() } else { counts.join(", ") };

        let receiver = match &binding.cluster {
            Some(cluster) => format!("the cluster {cluster} runs"),
            None => "its provider acts on".to_owned(),
        };
        format!("{path} is a new consumer by the APIBinding {}, and {receiver} its objects: {objects}", binding.name)
    }
}

/// Whether the server itself provides the binding's export.
fn is_built_in(binding: &Binding) -> bool {
    let Some((provider, name)) = binding.export.rsplit_once(':') else { return false };
    ClusterId::new(provider).is_ok_and(|provider| system::is_export(&provider, name))
}
