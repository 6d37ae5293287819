//! The parameters of a provider's admission policies. They are embedded in the copy of the policy's binding, so the
//! published kinds remain a fixed list, and a consumer's region needs no CRD to read them.

use hanse_base::id::{ClusterId, Revision};
use hanse_schema::cause::aggregate;
use hanse_schema::convert::from_stored;
use hanse_schema::export::BINDINGS;
use hanse_schema::kind::Kind;
use hanse_schema::metadata;
use hanse_schema::selector::label::Selector;
use hanse_schema::structural::decode;
use hanse_schema::value::text;
use hanse_store::key::{Key, Scope};
use hanse_store::state::State;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::excerpt::{EXPORTS, scope};
use crate::index::PublicationIndex;
use crate::stay;
use hanse_api_kinds::crds::{CRDS, CrdCache, ServedKind};
use hanse_api_kinds::stored_object::parsed;

/// The field of a binding's copy that holds its [`Parameters`].
pub const FIELD: &str = "parameters";

/// The objects that a `paramRef` selects, in all namespaces that it can refer to.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Parameters {
    /// Each object is a JSON text, so that a deep one does not make the page too deep to be read.
    Selected {
        /// Whether the kind of the parameters is namespaced.
        namespaced: bool,
        /// The objects that `paramRef` selects.
        objects: Vec<String>,
    },
    /// The reason why they are not published.
    Withheld(String),
}

/// A provider's policy binding that has a `paramRef`.
pub(super) struct Reference {
    pub(super) key: Key,
    /// The resources of its logical cluster that its parameters depend on.
    resources: Vec<String>,
}

impl Reference {
    /// Finds the references of all logical clusters that have an export, and are served here.
    pub(super) fn all(crds: &CrdCache, state: &State, index: &PublicationIndex) -> Vec<Self> {
        let of = |key: &Key| {
            let cluster = key.cluster();
            if state.count(&scope(EXPORTS, Some(&cluster))) == 0 || stay::is_away(state, &cluster) {
                return None;
            }
            let (_, policies) = POLICIES.into_iter().find(|(bindings, _)| *bindings == key.resource())?;
            let binding = parsed(&state.get(key)?.bytes()).ok()?;
            let found = kind_of(crds, state, key, &binding).and_then(Result::ok);
            let mut resources = Vec::from([policies, CRDS, BINDINGS].map(str::to_owned));
            resources.extend(found.map(|found| found.kind.storage_name()));
            Some(Self { key: key.clone(), resources })
        };
        index.referring().filter_map(of).collect()
    }

    pub(super) fn scopes(&self) -> impl Iterator<Item = Scope> {
        self.resources.iter().map(|resource| scope(resource, Some(&self.key.cluster())))
    }

    /// Whether its parameters may have changed after a revision.
    pub(super) fn is_newer(&self, state: &State, after: Revision) -> bool {
        self.resources.iter().any(|resource| state.last_change(&self.key.cluster(), resource) > after)
    }
}

/// Adds the parameters to the excerpt of a policy binding, and returns their bytes. Other excerpts stay as they are.
pub(super) fn add(crds: &CrdCache, state: &State, key: &Key, excerpt: &mut Value) -> usize {
    let Some(found) = kind_of(crds, state, key, excerpt) else { return 0 };
    let selected = found.and_then(|found| {
        let objects = select(state, key.cluster(), &found.kind, &excerpt["spec"]["paramRef"])?;
        Ok((objects.iter().map(String::len).sum(), Parameters::Selected { namespaced: found.kind.namespaced, objects }))
    });
    let (bytes, parameters): (usize, _) = selected.unwrap_or_else(|why| (0, Parameters::Withheld(why)));
    excerpt[FIELD] = json!(parameters);
    bytes
}

/// The kind of a binding's parameters; `None` where it has none.
fn kind_of(crds: &CrdCache, state: &State, key: &Key, binding: &Value) -> Option<Result<ServedKind, String>> {
    let (_, policies) = POLICIES.into_iter().find(|(bindings, _)| *bindings == key.resource())?;
    let name = binding["spec"]["policyName"].as_str().filter(|_| binding["spec"]["paramRef"].is_object())?;
    let policy = parsed(&state.get(&Key::new(policies, &key.cluster(), "", name).ok()?)?.bytes()).ok()?;
    let named = policy["spec"].get("paramKind")?;
    let (api_version, kind) = (text(&named["apiVersion"]), text(&named["kind"]));
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let absent = || format!("failed to find resource referenced by paramKind: '{group}/{version}, Kind={kind}'");
    Some(crds.by_kind(state, &key.cluster(), group, version, kind).ok_or_else(absent))
}

fn select(state: &State, cluster: ClusterId, kind: &Kind, reference: &Value) -> Result<Vec<String>, String> {
    let resource = kind.storage_name();
    if resource == "secrets" {
        return Err("Secrets do not leave the provider's region: use another kind of parameters".to_owned());
    }
    if kind.is_cached() {
        return Err(
            "another workspace's cached resource is not published again: use another kind of parameters".to_owned()
        );
    }
    let selector = Selector::from_object(&reference["selector"], "").map_err(|causes| aggregate(&causes))?;
    let namespace = Some(text(&reference["namespace"]).to_owned()).filter(|namespace| !namespace.is_empty());
    let scope = Scope { resource, cluster: Some(cluster), namespace };
    let (mut objects, mut bytes) = (Vec::new(), 0);
    for (key, object) in state.list(&scope, None) {
        if !["", key.name()].contains(&text(&reference["name"])) || !selector.matches_with(|key| object.label(key)) {
            continue;
        }
        let object = served(kind, parsed(&object.bytes()).unwrap_or_default())?.to_string();
        bytes += object.len();
        if bytes > BYTES_MAX {
            return Err(format!("the parameters have more than {BYTES_MAX} bytes, and stay in the provider's region"));
        }
        objects.push(object);
    }
    Ok(objects)
}

/// A stored object in the version of `kind`, without its managed fields.
///
/// # Errors
/// The conversion fails, or needs a webhook.
pub fn served(kind: &Kind, mut object: Value) -> Result<Value, String> {
    metadata::remove_field(&mut object, "managedFields");
    let Some(custom) = kind.custom() else { return Ok(from_stored(kind, object)) };
    if let Some(version) = custom.version(text(&object["apiVersion"])) {
        decode::restore(&mut object, &version.schema);
    }
    let desired = kind.api_version();
    if object["apiVersion"] != desired {
        if custom.conversion.is_some() {
            return Err("objects that need a conversion webhook stay in the provider's region".to_owned());
        }
        custom.rules.convert(&mut object, &desired)?;
        object["apiVersion"] = desired.into();
        decode::conform(&mut object, &custom.schema);
    }
    Ok(object)
}

/// Maximum total size of one binding's parameters. Above it, none are published.
const BYTES_MAX: usize = 128 << 10;
/// Pairs of a binding resource and its policy resource.
pub(crate) const POLICIES: [(&str, &str); 2] = [
    (
        "mutatingadmissionpolicybindings.admissionregistration.k8s.io",
        "mutatingadmissionpolicies.admissionregistration.k8s.io",
    ),
    (
        "validatingadmissionpolicybindings.admissionregistration.k8s.io",
        "validatingadmissionpolicies.admissionregistration.k8s.io",
    ),
];
