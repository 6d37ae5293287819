//! `hanse api publish`: from CustomResourceDefinitions to APIResourceSchemas and their APIExport.

use std::io::Write;

use clap::Args;
use hanse_schema::export::decision::resource_name;
use hanse_schema::patch::strategic::listed;
use hanse_schema::value::{items, text};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::catalog::{self, APIS, explained, problems};
use super::from_cluster::{FromCluster, Offer};
use super::manifests::Manifests;
use super::{difference, roles};
use crate::client::ClientError;
use crate::grant::{RBAC, subject};
use crate::kube::{Kube, discovery, escaped, unless};
use crate::output;

#[derive(Debug, Args)]
pub(super) struct Publish {
    /// A file, a directory or a URL with CustomResourceDefinitions, any APIConversions under their names, and any ClusterRoles that aggregate to view, edit or admin; - for the standard input
    #[arg(
        short,
        long = "filename",
        required_unless_present = "FromCluster",
        conflicts_with = "from",
        value_name = "PATH"
    )]
    files: Vec<String>,
    /// Name of the export
    #[arg(long, value_name = "NAME")]
    export: String,
    /// Use the identity of this export, to take over its objects in a rename or a split
    #[arg(long, value_name = "EXPORT")]
    identity_of: Option<String>,
    /// What the provider asks of consumers: RESOURCE[.GROUP], with @PATH:EXPORT for an exported one [default: as published]
    #[arg(long, value_delimiter = ',', value_name = "RESOURCES")]
    claim: Option<Vec<String>>,
    /// Who may bind it from now on, beside those who may already: a user, or group:NAME
    #[arg(long = "for", value_delimiter = ',', value_name = "SUBJECTS")]
    binders: Vec<String>,
    /// Remove the resources of the export that are not in the files [default: they stay]
    #[arg(long)]
    prune: bool,
    /// Show what would change, and write nothing
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    cluster: FromCluster,
}

impl Publish {
    /// Reads the files, and reports skipped objects and files.
    pub(super) fn read(&self) -> Result<Manifests, ClientError> {
        let manifests = Manifests::read(&self.files)?;
        let skipped: Vec<String> = manifests.skipped.iter().map(|what| format!("skipped {what}")).collect();
        drop(write!(std::io::stderr(), "{}", output::lines(&skipped)));
        if manifests.definitions.is_empty() && self.cluster.from.is_none() {
            return Err(ClientError::Refused(format!("{} holds no CustomResourceDefinition", self.files.join(", "))));
        }
        Ok(manifests)
    }

    pub(super) fn run(
        &self,
        kube: &Kube,
        workspace: &str,
        mut manifests: Manifests,
    ) -> Result<(String, Value), ClientError> {
        let exports = format!("/clusters/{workspace}{APIS}/v1alpha2/apiexports");
        let mut export = stored(kube, &exports, &self.export)?;
        if let Some(other) = &self.identity_of {
            share_identity(&mut export, &stored(kube, &exports, other)?)?;
        }
        if self.cluster.force {
            let said = self.cluster.declare_lost(kube, workspace, &mut export)?;
            return Ok(match self.dry_run {
                true => ("nothing was written\n".to_owned(), export),
                false => (said + "\n", kube.store(&exports, &export)?),
            });
        }
        let mut offer = self.cluster.offer(kube, workspace, &mut export, self.prune)?;
        match &mut offer {
            Some(offer) if self.cluster.print_consent => {
                return Ok((format!("{:#}\n", offer.manifests()), offer.manifests()));
            }
            Some(_) if self.cluster.withdraw && self.dry_run => {
                return Ok(("nothing was written\n".to_owned(), export));
            }
            Some(offer) if self.cluster.withdraw => {
                if !export["metadata"]["uid"].is_null() {
                    export = kube.store(&exports, &export)?;
                }
                return Ok((output::lines(&[offer.withdraw(kube)?]), export));
            }
            Some(offer) => manifests.definitions = std::mem::take(&mut offer.definitions),
            None => {}
        }
        self.write(kube, workspace, export, &manifests, offer.as_ref())
    }

    fn write(
        &self,
        kube: &Kube,
        workspace: &str,
        mut export: Value,
        manifests: &Manifests,
        offer: Option<&Offer>,
    ) -> Result<(String, Value), ClientError> {
        let (base, name) = (format!("/clusters/{workspace}{APIS}"), &self.export);
        let (schemas, exports) = (format!("{base}/v1alpha1/apiresourceschemas"), format!("{base}/v1alpha2/apiexports"));
        let before = export["spec"]["resources"].take();
        let (mut lines, mut resources, mut new) = (Vec::new(), Vec::new(), Vec::new());
        for definition in &manifests.definitions {
            let conversion = manifests.conversion_of(definition);
            let schema = schema_of(definition, conversion);
            let mut resource = json!({"name": schema["spec"]["names"]["plural"], "group": schema["spec"]["group"], "schema": schema["metadata"]["name"]});
            let old = items(&before).iter().find(|old| resource_name(old) == resource_name(&resource));
            // A cached resource stays one.
            if let Some(storage) = old.and_then(|old| old.get("storage")) {
                resource["storage"] = storage.clone();
            }
            // All are checked before the first is written.
            lines.extend(checked(kube, &schemas, &schema, &resource_name(&resource), old)?);
            new.extend(
                conversion.map(|own| {
                    ("apiconversions", json!({"metadata": {"name": resource["schema"]}, "spec": own["spec"]}))
                }),
            );
            new.push(("apiresourceschemas", schema));
            resources.push(resource);
        }
        export["spec"]["resources"] = self.merged(items(&before), resources, &mut lines).into();
        lines.extend(roles::declare(&mut export, &manifests.roles));
        if let Some(claims) = &self.claim {
            let before =
                std::mem::replace(&mut export["spec"]["permissionClaims"], claims_of(kube, workspace, claims)?);
            let kept: Vec<String> = items(&export["spec"]["permissionClaims"]).iter().map(resource_name).collect();
            let gone = items(&before).iter().map(resource_name).filter(|old| !kept.contains(old));
            lines.extend(gone.map(|old| format!("no longer claims {old}")));
        }
        lines.extend(
            items(&export["spec"]["permissionClaims"]).iter().map(|claim| format!("asks to {}", explained(claim))),
        );
        lines.extend(offer.iter().flat_map(|offer| [offer.consequences(), offer.lines.clone()].concat()));
        if self.dry_run {
            return Ok((output::lines(&lines) + "nothing was written\n", export));
        }
        offer.map(|offer| offer.consent(kube)).transpose()?;
        for (plural, object) in new {
            unless("AlreadyExists", kube.post(&format!("{base}/v1alpha1/{plural}"), &object))?;
        }
        let export = kube.store(&exports, &export)?;
        lines.extend(problems(&export));
        self.allow(kube, workspace)?;
        lines.extend(offer.map(|offer| offer.await_agent(kube)));
        lines.push(format!("{workspace}:{name} is published; who may bind it (--for) types:"));
        lines.push(format!("  hanse api bind {workspace}:{name}"));
        Ok((output::lines(&lines), export))
    }

    /// Merges the export's resources: the existing ones in their order, then the new ones. Adds a line for each that
    /// the files lack.
    fn merged(&self, before: &[Value], mut given: Vec<Value>, lines: &mut Vec<String>) -> Vec<Value> {
        let mut all = Vec::new();
        for old in before {
            let name = resource_name(old);
            match given.iter().position(|new| resource_name(new) == name) {
                Some(at) => all.push(given.remove(at)),
                None if self.prune => lines.push(format!("- {name} (consumers keep it while they have objects)")),
                None => {
                    lines.push(format!("= {name} (not in the files; --prune removes it)"));
                    all.push(old.clone());
                }
            }
        }
        all.extend(given);
        all
    }

    /// Adds the binders to the ClusterRoleBinding `bind:<export>`. It gives no access to the provider's workspace.
    fn allow(&self, kube: &Kube, workspace: &str) -> Result<(), ClientError> {
        if self.binders.is_empty() {
            return Ok(());
        }
        let (base, name) = (format!("/clusters/{workspace}/apis/{RBAC}/v1"), format!("bind:{}", self.export));
        let rule = json!({"verbs": ["bind"], "apiGroups": ["apis.kcp.io"], "resources": ["apiexports"], "resourceNames": [self.export]});
        unless(
            "AlreadyExists",
            kube.post(&format!("{base}/clusterroles"), &json!({"metadata": {"name": name}, "rules": [rule]})),
        )?;
        let bindings = format!("{base}/clusterrolebindings");
        let mut binding = stored(kube, &bindings, &name)?;
        let mut subjects = self.binders.iter().map(|typed| subject(typed)).collect::<Result<Vec<_>, _>>()?;
        subjects.retain(|subject| !items(&binding["subjects"]).contains(subject));
        binding["subjects"] = [items(&binding["subjects"]), &subjects].concat().into();
        binding["roleRef"] = json!({"apiGroup": RBAC, "kind": "ClusterRole", "name": name});
        kube.store(&bindings, &binding).map(drop)
    }
}

/// Validates a schema by a dry run, and returns its diff against the schema of the export's `old` resource.
fn checked(
    kube: &Kube,
    schemas: &str,
    schema: &Value,
    shown: &str,
    old: Option<&Value>,
) -> Result<Vec<String>, ClientError> {
    let name = text(&schema["metadata"]["name"]);
    let checked = unless("AlreadyExists", kube.post(&format!("{schemas}?dryRun=All"), schema))?;
    Ok(match old.map(|old| text(&old["schema"])) {
        None => vec![format!("+ {shown}")],
        Some(old) if old == name => vec![format!("= {shown}")],
        Some(old) => {
            let checked = checked.map_or_else(|| stored(kube, schemas, name), Ok)?;
            [vec![format!("~ {shown}")], difference::lines(&stored(kube, schemas, old)?["spec"], &checked["spec"])]
                .concat()
        }
    })
}

/// Gets an object of a collection, or returns an empty one of that name.
fn stored(kube: &Kube, collection: &str, name: &str) -> Result<Value, ClientError> {
    Ok(unless("NotFound", kube.get(&format!("{collection}/{}", escaped(name))))?
        .unwrap_or_else(|| json!({"metadata": {"name": name}})))
}

/// Gives `export` the identity of `other`. Fails if `export` already has a different one: an identity is immutable.
fn share_identity(export: &mut Value, other: &Value) -> Result<(), ClientError> {
    let (name, from) = (text(&export["metadata"]["name"]), text(&other["metadata"]["name"]));
    let (own, wanted) = (text(&export["status"]["identityHash"]), text(&other["status"]["identityHash"]));
    if wanted.is_empty() {
        return Err(ClientError::Refused(format!(
            "this workspace has no export {from} with an identity: `kubectl get apiexports` lists its exports"
        )));
    }
    if !own.is_empty() && own != wanted {
        return Err(ClientError::Refused(format!(
            "{name} exists with another identity than {from}: publish under a new name, or delete {name} first"
        )));
    }
    export["spec"]["identity"] = other["spec"]["identity"].clone();
    Ok(())
}

/// Builds the APIResourceSchema of a CRD. Its name is a hash of its content, so the same files give the same schema,
/// also for another export.
fn schema_of(definition: &Value, conversion: Option<&Value>) -> Value {
    let from = &definition["spec"];
    let mut versions = items(&from["versions"]).to_vec();
    for schema in versions.iter_mut().filter_map(|version| version.get_mut("schema")) {
        *schema = schema.get("openAPIV3Schema").cloned().unwrap_or_default();
    }
    let strategy = from.get("conversion").cloned().unwrap_or_else(|| json!({"strategy": "None"}));
    let spec = json!({"group": from["group"], "names": from["names"], "scope": from["scope"], "versions": versions, "conversion": strategy});
    let hash = Sha256::digest(json!([spec, conversion.map(|conversion| &conversion["spec"])]).to_string());
    let prefix: String = hash.iter().take(6).map(|byte| format!("{byte:02x}")).collect();
    let resource =
        hanse_schema::crd::name::of(text(&from["group"]), text(&from["names"]["plural"])).unwrap_or_default();
    let mut schema = json!({"metadata": {"name": format!("v{prefix}.{resource}")}, "spec": spec});
    for key in [APPROVAL, listed::ANNOTATION] {
        if let Some(value) = definition["metadata"]["annotations"].get(key) {
            schema["metadata"]["annotations"][key] = value.clone();
        }
    }
    schema
}

/// Builds the permission claims. A resource is resolved as kubectl does: `lease` means `leases.coordination.k8s.io`. A
/// plural goes before another resource's short name or kind.
fn claims_of(kube: &Kube, workspace: &str, typed: &[String]) -> Result<Value, ClientError> {
    let served = discovery::resources(kube, workspace)?;
    let claim = |typed: &String| {
        let (name, export) = typed.split_once('@').map_or((&**typed, None), |(name, export)| (name, Some(export)));
        let named = served.iter().filter(|one| one.is_named(name));
        let known = named.min_by_key(|one| name.split('.').next() != Some(&*one.plural));
        let unknown = || {
            ClientError::Refused(format!(
                "there is no resource {name}: see `kubectl api-resources`, or write an exported one as RESOURCE.GROUP@PATH:EXPORT"
            ))
        };
        let exported = export.map(|_| name.split_once('.').unwrap_or((name, "")));
        let (resource, group) = known.map(|one| (&*one.plural, &*one.group)).or(exported).ok_or_else(unknown)?;
        let export = export.map(|export| catalog::reference(workspace, export)).transpose()?;
        Ok(
            json!({"group": group, "resource": resource, "verbs": ["*"], "export": export.map(|(path, name)| json!({"path": path, "name": name}))}),
        )
    };
    let mut claims = Vec::new();
    for new in typed.iter().filter(|typed| !typed.is_empty()).map(claim).collect::<Result<Vec<_>, ClientError>>()? {
        if !claims.contains(&new) {
            claims.push(new);
        }
    }
    Ok(with_both_events(claims).into())
}

/// Extends a claim on core events to events.k8s.io: a controller's library may use either group.
fn with_both_events(mut claims: Vec<Value>) -> Vec<Value> {
    let has = |group: &str| claims.iter().any(|claim| claim["group"] == group && claim["resource"] == "events");
    if has("") && !has("events.k8s.io") {
        claims.push(json!({"group": "events.k8s.io", "resource": "events", "verbs": ["*"]}));
    }
    claims
}

const APPROVAL: &str = "api-approved.kubernetes.io";

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{schema_of, share_identity, with_both_events};

    #[test]
    fn events_are_claimed_in_both_groups_once() {
        let both = with_both_events(vec![json!({"group": "", "resource": "events"})]);
        assert_eq!(both[1]["group"], "events.k8s.io");
        assert_eq!(with_both_events(both).len(), 2);
    }

    #[test]
    fn the_schema_of_a_kind_in_the_core_group_has_kcps_name() {
        let schema = schema_of(&json!({"spec": {"group": "", "names": {"plural": "services"}}}), None);
        assert_eq!(schema["metadata"]["name"].as_str().unwrap().split_once('.').unwrap().1, "services.core");
    }

    #[test]
    fn only_an_export_without_another_identity_takes_one() {
        let identity = json!({"secretRef": {"namespace": "kcp-system", "name": "boats"}});
        let boats = json!({"spec": {"identity": identity}, "status": {"identityHash": "a"}});
        for (own, takes) in [(None, true), (Some("a"), true), (Some("b"), false)] {
            let mut ships = json!({"status": {"identityHash": own}});
            assert_eq!(share_identity(&mut ships, &boats).is_ok(), takes);
            assert_eq!(ships["spec"]["identity"] == identity, takes);
        }
        assert!(share_identity(&mut json!({}), &json!({"metadata": {"name": "missing"}})).is_err());
    }
}
