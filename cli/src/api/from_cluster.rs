//! `hanse api publish --from`: takes the schemas from a mounted cluster, and stores its owner's consent there.

mod definition;
mod limits;
mod template;
mod workloads;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use clap::Args;
use hanse_agent::consent::{CONSUMER, Consent, Mounts, NAMESPACE, Resource, collection};
use hanse_delivery::plan::{Destination, PLAN, Plan};
use hanse_schema::value::{items, text};
use serde_json::{Value, json};

use super::catalog::APIS;
use crate::client::ClientError;
use crate::grant::RBAC;
use crate::kube::{Kube, escaped, unless};
use crate::workspace_path::join;

const HEADING: &str = "Offering what an operator in a cluster does";
const DEFAULT_SECRET: &str = "{name}-kubeconfig";
/// An agent looks for the first consent of a cluster every 5 s.
const AGENT_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Args)]
#[command(next_help_heading = HEADING)]
pub(super) struct FromCluster {
    /// A mounted cluster that has the CustomResourceDefinitions, and whose operator serves the consumers' objects
    #[arg(long, value_name = "WORKSPACE")]
    pub(super) from: Option<String>,
    /// The CustomResourceDefinitions of the objects that consumers order, as PLURAL.GROUP [default: as published]
    #[arg(requires = "from", value_name = "CRDS")]
    orders: Vec<String>,
    /// Offer the cluster's own workload kinds, such as Deployment and Service, in place of CRDS [default: as published]
    #[arg(long, requires = "from")]
    workloads: bool,
    /// With workloads: whether consumers may have DaemonSets, which run on every node [default: as published, or false]
    #[arg(long, requires = "from", num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    daemon_sets: Option<bool>,
    /// Those of the objects that the operator makes for an order, and that consumers may read
    #[arg(long, requires = "from", value_delimiter = ',', value_name = "CRDS")]
    returns: Vec<String>,
    /// API groups whose requests pass through to the cluster, for the consumer's own objects [default: as published]
    #[arg(long, requires = "from", value_delimiter = ',', value_name = "GROUPS")]
    actions: Option<Vec<String>>,
    /// A file with what each namespace gets: the labels of a Namespace, ResourceQuotas, LimitRanges, NetworkPolicies [default: as published]
    #[arg(long, requires = "from", value_name = "FILE")]
    template: Option<String>,
    /// Namespaces of the cluster that the fields of an order may name, or `*` [default: as published]
    #[arg(long, requires = "from", value_delimiter = ',', value_name = "NAMES")]
    shared_namespaces: Option<Vec<String>>,
    /// Mount the clusters that the first of CRDS yields, if their server matches: `https://HOST[:PORT]` with `*`, {namespace} and {name} [default: as published]
    #[arg(long, requires = "from", value_delimiter = ',', value_name = "URLS")]
    mount_servers: Option<Vec<String>>,
    /// The Secret with the kubeconfig of such a cluster [default: as published, or {name}-kubeconfig]
    #[arg(long, requires = "from", value_name = "NAME")]
    mount_secret: Option<String>,
    /// The regions whose new bindings get this cluster [default: as published, or those that have no other]
    #[arg(long, requires = "from", value_delimiter = ',', value_name = "REGIONS")]
    regions: Option<Vec<String>>,
    /// The name by which bindings choose this cluster [default: as published, or that of its workspace]
    #[arg(long, requires = "from", value_name = "NAME")]
    cluster_name: Option<String>,
    /// Print the objects by which the cluster's owner consents, for `kubectl apply -f -`, and write nothing
    #[arg(long, requires = "from")]
    pub(super) print_consent: bool,
    /// Take the cluster out of the export, and delete the consent. What consumers have ordered keeps running
    #[arg(long, requires = "from", conflicts_with_all = ["print_consent", "orders", "returns"])]
    pub(super) withdraw: bool,
    /// With --withdraw: declare the cluster lost, and ask it nothing. Its consumers can delete their objects, and bind another
    #[arg(long, requires = "withdraw")]
    pub(super) force: bool,
}

/// A publication from a cluster, before anything is written.
pub(super) struct Offer {
    /// The path of the mounted workspace.
    from: String,
    consent: Consent,
    /// The consent that the cluster holds.
    stored: Option<Consent>,
    /// The CRDs as the export has them.
    pub(super) definitions: Vec<Value>,
    pub(super) lines: Vec<String>,
}

fn refused<T>(why: String) -> Result<T, ClientError> {
    Err(ClientError::Refused(why))
}

impl FromCluster {
    /// Reads the cluster, and writes the plan into `export`. `None` without `--from`.
    pub(super) fn offer(
        &self,
        kube: &Kube,
        workspace: &str,
        export: &mut Value,
        prune: bool,
    ) -> Result<Option<Offer>, ClientError> {
        let Some(from) = &self.from else { return Ok(None) };
        let from = join(Some(workspace), from).map_err(ClientError::Refused)?;
        let Some(mount) = mount_of(kube, &from)? else {
            return refused(format!("{from} is no mounted cluster: `hanse ws tree` marks those with (mount)"));
        };
        let (is_first, mut plan) = (Plan::of(export).is_none(), Plan::of(export).unwrap_or_default());
        let cluster = self.name(&plan, &from, &mount)?;
        let consent = Consent { export: export_id(kube, workspace, export)?, cluster, ..Consent::default() };
        let path = format!("/clusters/{from}{}/{}", collection("v1", "configmaps", NAMESPACE), consent.key());
        let stored =
            unless("NotFound", kube.get(&path)).map_err(|error| without_right(error, &from, "read ConfigMaps"))?;
        let stored = stored.as_ref().and_then(Consent::of);
        let mut offer = Offer { from, consent, stored, definitions: Vec::new(), lines: Vec::new() };
        if self.withdraw && offer.stored.is_none() && offer.consent.cluster.is_empty() {
            return refused(format!(
                "the export does not name the cluster {}, which holds no consent for it",
                offer.from
            ));
        }
        let before = plan.clusters.remove(&offer.consent.cluster).unwrap_or_default();
        if !self.withdraw {
            match self.workloads || plan.has_workloads() {
                true => self.describe_workloads(kube, &mut offer, &mut plan)?,
                false if self.daemon_sets.is_some() => return refused("--daemon-sets needs --workloads".to_owned()),
                false => self.describe(kube, &mut offer, &mut plan, prune)?,
            }
            let regions = self.regions.as_deref().map_or(before.regions, given);
            let known = kube.regions()?;
            if let Some(unknown) = self
                .regions
                .iter()
                .flatten()
                .find(|own| !own.is_empty() && known.iter().all(|region| region.name != **own))
            {
                return refused(format!("there is no region {unknown}: `kubectl config get-contexts` lists them"));
            }
            plan.lost.remove(&offer.consent.cluster);
            let version = plan.has_workloads().then(|| version_of(kube, &offer.from)).flatten();
            plan.clusters.insert(offer.consent.cluster.clone(), Destination { mount, regions, version });
        }
        if is_first && self.withdraw {
            return Ok(Some(offer));
        }
        if is_first {
            add_claims(export, &claims_of_delivery(plan.has_workloads()));
        }
        if offer.consent.carries_limits && offer.stored.as_ref().is_none_or(|stored| !stored.carries_limits) {
            add_claims(export, &limits::CLAIMS);
        }
        export["metadata"]["annotations"][PLAN] = json!(plan).to_string().into();
        Ok(Some(offer))
    }

    /// Marks the cluster as lost in the plan of `export`, and says what follows. Its mount may be gone, too.
    pub(super) fn declare_lost(&self, kube: &Kube, workspace: &str, export: &mut Value) -> Result<String, ClientError> {
        let from = join(Some(workspace), self.from.as_deref().unwrap_or_default()).map_err(ClientError::Refused)?;
        let Some(mut plan) = Plan::of(export) else {
            return refused("the export names no cluster: check --export and the workspace".to_owned());
        };
        let mounted = self.name(&plan, &from, &mount_of(kube, &from)?.unwrap_or_default())?;
        let name = self.cluster_name.clone().unwrap_or(mounted);
        if !plan.clusters.contains_key(&name) && !plan.has_lost(Some(&name)) {
            let (given, known) = (self.cluster_name.as_ref().unwrap_or(&from), plan.cluster_names());
            return refused(format!(
                "{given} is none of the export's clusters ({known}): name one with --cluster-name"
            ));
        }

        plan.clusters.remove(&name);
        plan.lost.insert(name.clone());
        export["metadata"]["annotations"][PLAN] = json!(plan).to_string().into();
        Ok(format!(
            "{name} is declared lost: its consumers can delete their objects and volume claims, and bind another cluster\n\
             if it ever returns, their workloads still run there: delete their namespaces, and the consent with --withdraw"
        ))
    }

    /// The cluster's name in the plan. Only `--cluster-name` gives a name to another cluster, and its bindings with it.
    fn name(&self, plan: &Plan, from: &str, mount: &str) -> Result<String, ClientError> {
        let own = plan.clusters.iter().find(|(_, cluster)| cluster.mount == mount).map(|(name, _)| name);
        let last = from.rsplit(':').next().unwrap_or_default();
        match (own, &self.cluster_name) {
            (Some(own), Some(name)) if own != name => {
                refused(format!("the export has this cluster as {own}, and bindings name it so"))
            }
            (Some(own), _) => Ok(own.clone()),
            // Only the consent is left.
            (None, _) if self.withdraw => Ok(String::new()),
            (None, Some(name)) if name.is_empty() || escaped(name) != *name || name.len() > 63 => {
                refused("--cluster-name takes up to 63 letters, digits, '-' and '.'".to_owned())
            }
            (None, Some(name)) => Ok(name.clone()),
            (None, None) if plan.clusters.contains_key(last) => refused(format!(
                "the export has another cluster named {last}: give another --cluster-name, or that one to replace it"
            )),
            (None, None) => Ok(last.to_owned()),
        }
    }

    /// Fills the consent and the plan from the flags, from what is published, and from the cluster's CRDs.
    fn describe(&self, kube: &Kube, offer: &mut Offer, plan: &mut Plan, prune: bool) -> Result<(), ClientError> {
        let (stored, before) = (offer.stored.clone().unwrap_or_default(), plan.clone());
        let merged = |before: &[String], new: &[String], others: &[String]| {
            let kept = before.iter().filter(|own| !prune && !new.contains(own) && !others.contains(own));
            kept.chain(new).cloned().collect::<Vec<_>>()
        };
        plan.orders = merged(&before.orders, &self.orders, &self.returns);
        plan.products = merged(&before.products, &self.returns, &self.orders);
        if plan.orders.is_empty() || plan.orders.iter().any(|own| plan.products.contains(own)) {
            return refused(
                "name the CustomResourceDefinitions to offer, each once: `kubectl get crds` in the cluster lists them"
                    .to_owned(),
            );
        }
        offer.consent.orders = offer.read_definitions(kube, &plan.orders, true)?;
        let pruned = stored
            .orders
            .iter()
            .filter(|own| !plan.orders.contains(&own.name()) && !plan.products.contains(&own.name()));
        pruned.cloned().try_for_each(|resource| offer.keep_while_delivered(kube, resource))?;
        offer.consent.products = offer.read_definitions(kube, &plan.products, false)?;
        plan.actions = self.actions.as_deref().map_or(before.actions.clone(), given);
        let is_unfit = |group: &&String| {
            !group.contains('.')
                || group.ends_with(".k8s.io")
                || group.ends_with(".kcp.io")
                || escaped(group) != **group
        };
        if let Some(group) = plan.actions.iter().find(is_unfit) {
            return refused(format!("{group} cannot pass through: name the API group of an operator's own API server"));
        }
        let consent = &mut offer.consent;
        consent.actions.clone_from(&plan.actions);
        consent.shared_namespaces = self.shared_namespaces.as_deref().map_or(stored.shared_namespaces, given);
        consent.template = self.template.as_deref().map_or(Ok(stored.template), template::read)?;
        consent.mounts = self.mounts(plan, stored.mounts)?;
        plan.mounts = consent.mounts.as_ref().map(|mounts| mounts.resource.clone());
        let terms =
            |plan: &Plan| (plan.orders.clone(), plan.products.clone(), plan.actions.clone(), plan.mounts.clone());
        if terms(plan) != terms(&before) && !plan.clusters.is_empty() {
            offer.lines.push(format!(
                "publish again --from the other clusters, whose consent is older: {}",
                plan.cluster_names()
            ));
        }
        Ok(())
    }

    /// As [`FromCluster::describe`], from the cluster's OpenAPI documents.
    fn describe_workloads(&self, kube: &Kube, offer: &mut Offer, plan: &mut Plan) -> Result<(), ClientError> {
        let has_others = !self.orders.is_empty()
            || !self.returns.is_empty()
            || self.actions.is_some()
            || self.mount_servers.is_some();
        if has_others || !plan.has_workloads() && !plan.orders.is_empty() {
            return refused(
                "an export offers either workloads or the kinds of an operator: give each its own --export".to_owned(),
            );
        }
        let stored = offer.stored.clone().unwrap_or_default();
        let had_daemon_sets = plan.orders.iter().any(|own| own == workloads::DAEMON_SETS);
        offer.read_workload_kinds(kube, self.daemon_sets.unwrap_or(had_daemon_sets))?;

        let consent = &offer.consent;
        plan.orders = consent.orders.iter().map(Resource::name).collect();
        plan.asked = consent.asked.iter().chain(&consent.classes).map(Resource::name).collect();
        let dropped = stored.orders.iter().filter(|own| !plan.orders.contains(&own.name()));
        dropped.cloned().try_for_each(|resource| offer.keep_while_delivered(kube, resource))?;

        let template = self.template.as_deref().map(template::read).transpose()?;
        let lines = limits::set(kube, &offer.from, &mut offer.consent, offer.stored.as_ref(), template);
        offer.lines.extend(lines);
        Ok(())
    }

    fn mounts(&self, plan: &Plan, stored: Option<Mounts>) -> Result<Option<Mounts>, ClientError> {
        let stored = stored.unwrap_or_default();
        let servers = self.mount_servers.as_deref().map_or(stored.servers, given);
        if let Some(wrong) = servers
            .iter()
            .find(|own| own.strip_prefix("https://").is_none_or(|rest| rest.is_empty() || rest.contains('/')))
        {
            return refused(format!(
                "{wrong} is no server: write https://HOST[:PORT], such as https://{{name}}.{{namespace}}.svc"
            ));
        }
        if servers.is_empty() {
            return match self.mount_servers.is_none() && (plan.mounts.is_some() || self.mount_secret.is_some()) {
                true => refused(
                    "give --mount-servers: the servers that the kubeconfigs of ordered clusters may name".to_owned(),
                ),
                false => Ok(None),
            };
        }
        let kept = plan.mounts.as_ref().filter(|own| plan.orders.contains(own));
        let resource = kept.or(self.orders.first()).or(plan.orders.first()).cloned().unwrap_or_default();
        let secret = self.mount_secret.clone().or(Some(stored.secret).filter(|own| !own.is_empty()));
        match secret.unwrap_or_else(|| DEFAULT_SECRET.to_owned()) {
            secret if secret.contains("{name}") => Ok(Some(Mounts { resource, secret, servers })),
            _ => refused("--mount-secret must hold {name}, which stands for the name of the order".to_owned()),
        }
    }
}

/// The id of a mounted workspace.
fn mount_of(kube: &Kube, path: &str) -> Result<Option<String>, ClientError> {
    let page = unless("NotFound", kube.get(&format!("/clusters/{path}/access/mount")))?.unwrap_or_default();
    Ok(page["cluster"].as_str().map(str::to_owned))
}

/// The values of a flag. An empty one stands for none.
fn given(values: &[String]) -> Vec<String> {
    values.iter().filter(|value| !value.is_empty()).cloned().collect()
}

/// `<logical cluster>:<name>` of an export that need not exist yet.
fn export_id(kube: &Kube, workspace: &str, export: &Value) -> Result<String, ClientError> {
    let tried = match export["metadata"]["uid"].is_null() {
        true => kube.post(
            &format!("/clusters/{workspace}{APIS}/v1alpha2/apiexports?dryRun=All"),
            &json!({"metadata": export["metadata"]}),
        )?,
        false => export.clone(),
    };
    Ok(format!("{}:{}", text(&tried["metadata"]["annotations"]["kcp.io/cluster"]), text(&tried["metadata"]["name"])))
}

/// The group, the resource and the verbs of a permission claim.
type Claim = (&'static str, &'static str, &'static [&'static str]);

/// The claims that a delivery needs.
fn claims_of_delivery(has_workloads: bool) -> Vec<Claim> {
    let (read, both_ways) =
        (&["get", "list", "watch"][..], &["get", "list", "watch", "create", "update", "delete"][..]);
    let of_inputs = if has_workloads { read } else { both_ways };
    let needed = [("", "secrets", of_inputs), ("", "configmaps", of_inputs), ("", "events", &["create", "patch"])];
    let of_accounts = [("", "serviceaccounts", read), (RBAC, "roles", read), (RBAC, "rolebindings", read)];
    needed.into_iter().chain(of_accounts.into_iter().filter(|_| has_workloads)).collect()
}

/// Gives an export those of the claims that it lacks.
fn add_claims(export: &mut Value, claims: &[Claim]) {
    let mut all = items(&export["spec"]["permissionClaims"]).to_vec();
    for (group, resource, verbs) in claims {
        if all.iter().all(|claim| claim["resource"] != *resource) {
            all.push(json!({"group": group, "resource": resource, "verbs": verbs}));
        }
    }
    export["spec"]["permissionClaims"] = all.into();
}

/// A mounted cluster's version of Kubernetes.
fn version_of(kube: &Kube, from: &str) -> Option<String> {
    kube.get(&format!("/clusters/{from}/version")).ok()?["gitVersion"].as_str().map(str::to_owned)
}

/// Explains a 403 of the cluster.
fn without_right(error: ClientError, from: &str, deed: &str) -> ClientError {
    match error {
        ClientError::Status { reason, message } if reason == "Forbidden" => ClientError::Refused(format!(
            "you may not {deed} in {from}: {message}\nIf you own that cluster, type this with its own kubeconfig, and publish again:\n  \
             kubectl create clusterrolebinding hanse:cluster-admin --clusterrole cluster-admin --group hanse:cluster-admin\n\
             Otherwise ask its owner to let you get its CustomResourceDefinitions and the ConfigMaps of {NAMESPACE},\n\
             and to apply what this command prints with --print-consent."
        )),
        error => error,
    }
}

impl Offer {
    fn read_definitions(
        &mut self,
        kube: &Kube,
        names: &[String],
        are_orders: bool,
    ) -> Result<Vec<Resource>, ClientError> {
        let (from, mut resources) = (&self.from, Vec::new());
        for name in names {
            let path =
                format!("/clusters/{from}/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{}", escaped(name));
            let read = unless("NotFound", kube.get(&path))
                .map_err(|error| without_right(error, from, "read CustomResourceDefinitions"))?;
            let Some(mut crd) = read else {
                return refused(format!(
                    "{from} has no CustomResourceDefinition {name}: `kubectl get crds` there lists them as PLURAL.GROUP"
                ));
            };
            resources.push(
                definition::adapt(&mut crd, are_orders, &mut self.lines)
                    .map_err(|why| ClientError::Refused(format!("{name} {why}")))?,
            );
            self.definitions.push(crd);
        }
        Ok(resources)
    }

    fn read_workload_kinds(&mut self, kube: &Kube, with_daemon_sets: bool) -> Result<(), ClientError> {
        let orders = workloads::ORDERS.into_iter().chain(with_daemon_sets.then_some(workloads::DAEMON_SETS));
        let asked = workloads::ASKED.into_iter().chain([workloads::METRICS]).chain(workloads::CLASSES);
        let mut documents = BTreeMap::new();
        for (name, is_order) in orders.map(|name| (name, true)).chain(asked.map(|name| (name, false))) {
            let (plural, path) = workloads::place(name);
            let (discovery, openapi) = documents.entry(path.clone()).or_insert_with(|| {
                let read = |start: &str| {
                    kube.get(&format!("/clusters/{}/{start}{path}", self.from)).map_err(|error| error.to_string())
                };
                (read(""), read("openapi/v3/"))
            });
            let read = discovery
                .as_ref()
                .and_then(|discovery| Ok(workloads::definition(plural, discovery, openapi.as_ref()?)));
            let mut crd = match read {
                Ok(Some(crd)) => crd,
                _ if name == workloads::METRICS => continue,
                other => {
                    let why = other.err().map_or("it has no such kind", |why| why);
                    return refused(format!("{} does not describe {name}: {why}", self.from));
                }
            };

            let resource = definition::adapt(&mut crd, is_order, &mut self.lines)
                .map_err(|why| ClientError::Refused(format!("{name} {why}")))?;
            let consent = &mut self.consent;
            consent.products.extend(workloads::ALSO_PRODUCTS.contains(&name).then(|| resource.clone()));
            if workloads::CLASSES.contains(&name) {
                crd["spec"]["scope"] = "Cluster".into();
                consent.classes.push(resource);
            } else if is_order {
                consent.orders.push(resource);
            } else {
                consent.asked.push(resource);
            }
            self.definitions.push(crd);
        }
        Ok(())
    }

    /// Leaves a pruned kind in the consent while it has copies. They need their inputs, and their deletion an agent.
    fn keep_while_delivered(&mut self, kube: &Kube, resource: Resource) -> Result<(), ClientError> {
        let copies =
            kube.get(&format!("/clusters/{}{}?limit=1&labelSelector={CONSUMER}", self.from, resource.collection("")));
        if unless("NotFound", copies).map_or(true, |page| page.is_some_and(|page| !items(&page["items"]).is_empty())) {
            self.lines.push(format!(
                "the consent keeps {} while it has copies: publish again when they are gone",
                resource.name()
            ));
            self.consent.orders.push(resource);
        }
        Ok(())
    }

    /// All objects of the consent, as a `List`.
    pub(super) fn manifests(&self) -> Value {
        let all = [Consent::shared_manifests(), self.consent.manifests()].concat();
        json!({"apiVersion": "v1", "kind": "List", "items": all.into_iter().map(|(_, object)| object).collect::<Value>()})
    }

    /// What the consent allows, if that changes.
    pub(super) fn consequences(&self) -> Vec<String> {
        if self.stored.as_ref() == Some(&self.consent) {
            return vec![format!("= the consent of {}", self.from)];
        }
        let Consent { orders, products, asked, classes, actions, shared_namespaces, template, mounts, .. } =
            &self.consent;
        let names = |all: &[Resource]| all.iter().map(Resource::name).collect::<Vec<_>>();
        let objects = template.iter().map(|own| match text(&own["kind"]) {
            "Namespace" => "its labels".to_owned(),
            kind => format!("{kind} {}", text(&own["metadata"]["name"])),
        });
        let terms = [
            ("writes", names(orders)),
            ("returns", names(products)),
            ("lets consumers ask for", names(asked)),
            ("lets consumers read the cluster's", names(classes)),
            ("passes on requests for", actions.clone()),
            ("gives each namespace", objects.collect()),
            ("lets orders name the namespaces", shared_namespaces.clone()),
            ("mounts clusters at", mounts.iter().flat_map(|own| own.servers.clone()).collect()),
        ];
        let first = format!(
            "{} the consent of {}: in namespaces of its own, the agent",
            if self.stored.is_some() { '~' } else { '+' },
            self.from
        );
        let terms = terms.into_iter().filter(|(_, list)| !list.is_empty());
        [first].into_iter().chain(terms.map(|(verb, list)| format!("    {verb} {}", list.join(", ")))).collect()
    }

    fn collection(&self, plural: &str, object: &Value) -> String {
        format!(
            "/clusters/{}{}",
            self.from,
            collection(text(&object["apiVersion"]), plural, text(&object["metadata"]["namespace"]))
        )
    }

    /// Writes the consent with the user's own rights in the cluster, unless its owner has done so.
    pub(super) fn consent(&self, kube: &Kube) -> Result<(), ClientError> {
        let write = |(plural, mut object): (&str, Value)| {
            let collection = self.collection(plural, &object);
            let stored = unless("NotFound", kube.get(&format!("{collection}/{}", text(&object["metadata"]["name"]))))?;
            if let Some(stored) = stored {
                // Its owner may have labelled it.
                if plural == "namespaces" {
                    return Ok(());
                }
                object["metadata"]["resourceVersion"] = stored["metadata"]["resourceVersion"].clone();
            }
            match kube.store(&collection, &object) {
                Err(ClientError::Status { reason, .. }) if reason == "NotFound" && plural.starts_with("validating") => {
                    refused(format!(
                        "{} has no ValidatingAdmissionPolicies: it needs Kubernetes 1.30 or newer",
                        self.from
                    ))
                }
                written => written.map(drop),
            }
        };
        match [Consent::shared_manifests(), self.consent.manifests()].concat().into_iter().try_for_each(write) {
            Err(ClientError::Status { reason, .. })
                if reason == "Forbidden" && self.stored.as_ref() == Some(&self.consent) =>
            {
                Ok(())
            }
            written => written.map_err(|error| without_right(error, &self.from, "consent to an export")),
        }
    }

    /// Deletes the consent, and with it the agent's rights. The namespaces of consumers stay.
    pub(super) fn withdraw(&self, kube: &Kube) -> Result<String, ClientError> {
        let own = self.consent.manifests().into_iter().rev();
        let own = own.map(|(plural, object)| {
            format!("{}/{}", self.collection(plural, &object), text(&object["metadata"]["name"]))
        });
        let others = [self.consent.lease_path(), format!("/api/v1/namespaces/{}", self.consent.dry_run_namespace())];
        for path in own.chain(others.map(|path| format!("/clusters/{}{path}", self.from))) {
            unless("NotFound", kube.delete(&path))
                .map_err(|error| without_right(error, &self.from, "delete the consent"))?;
        }
        Ok(format!(
            "{} is withdrawn; what runs there stays, and its consumers leave with `hanse api unbind --keep`",
            self.from
        ))
    }

    /// Waits until an agent has taken the export up, and says whether one has.
    pub(super) fn await_agent(&self, kube: &Kube) -> String {
        let (begun, from) = (Instant::now(), &self.from);
        let path = format!("/clusters/{from}/api/v1/namespaces/{}", self.consent.dry_run_namespace());
        let is_ready = || -> Result<bool, ClientError> {
            let namespace = unless("NotFound", kube.get(&path))?.unwrap_or_default();
            let mut marks = namespace["metadata"]["annotations"].as_object().into_iter().flatten();
            Ok(marks.any(|(key, value)| key.ends_with(&self.consent.key()) && *value == self.consent.template_hash()))
        };
        while begun.elapsed() < AGENT_TIMEOUT {
            match is_ready() {
                Ok(true) => return format!("the agent of {from} serves it"),
                Ok(false) => std::thread::sleep(Duration::from_millis(100)),
                Err(error) => return format!("whether the agent of {from} serves it is not known: {error}"),
            }
        }
        format!("the agent of {from} has not begun to serve it: check that it is of this release, and read its log")
    }
}
