//! Sets, changes and removes the fields of every stored kind, both through a workspace and directly in its cluster. The
//! responses, the two objects in the cluster, and the object in the workspace must agree, apart from what [`meant`] lists.
//!
//! It draws `HANSE_FIELDS` fields by the seed `HANSE_SEED`. With `--nocapture` it prints its counts.

mod encoder;
mod manifests;
mod meant;

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures_util::{StreamExt, TryStreamExt, stream};
use hanse_tests::client::{Answer, Client};
use hanse_tests::delivery::Rig;
use hanse_tests::federation::Federation;
use http::Method;
use serde_json::{Value, json};

use self::encoder::Encoder;
use self::manifests::{Field, Types, items, merge_patch, text};
use crate::runtime;

const FIELDS_BY_DEFAULT: usize = 40;
/// The longest wait for a change to reach the cluster, and for what the cluster assigns to come back.
const PATIENCE: Duration = Duration::from_secs(20);
const AT_A_TIME: usize = 4;
const RESTRICTED_BY_DEFAULT: &str = "
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
- name: PodSecurity
  configuration: {apiVersion: pod-security.admission.config.k8s.io/v1, kind: PodSecurityConfiguration, defaults: {enforce: restricted}}
";

/// A stored kind, with the least `spec` that a cluster takes.
struct Kind {
    api_version: &'static str,
    name: &'static str,
    plural: &'static str,
    spec: Value,
}

fn kinds() -> Vec<Kind> {
    let pods = |restart: &str| {
        let spec = json!({"restartPolicy": restart, "containers": [{"name": "main", "image": "one"}]});
        json!({"metadata": {"labels": {"app": "a"}}, "spec": spec})
    };
    let selector = json!({"matchLabels": {"app": "a"}});
    let (long_running, job) =
        (json!({"selector": selector, "template": pods("Always")}), json!({"template": pods("Never")}));
    let target = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": "none"});
    let backend = json!({"service": {"name": "a", "port": {"number": 80}}});
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let all = [
        ("apps/v1", "Deployment", "deployments", long_running.clone()),
        ("apps/v1", "StatefulSet", "statefulsets", long_running.clone()),
        ("apps/v1", "DaemonSet", "daemonsets", long_running),
        ("batch/v1", "Job", "jobs", job.clone()),
        ("batch/v1", "CronJob", "cronjobs", json!({"schedule": "0 0 1 1 *", "jobTemplate": {"spec": job}})),
        ("v1", "Service", "services", json!({"ports": [{"port": 80}]})),
        ("v1", "PersistentVolumeClaim", "persistentvolumeclaims", claim),
        ("networking.k8s.io/v1", "Ingress", "ingresses", json!({"defaultBackend": backend})),
        ("networking.k8s.io/v1", "NetworkPolicy", "networkpolicies", json!({"podSelector": selector})),
        ("policy/v1", "PodDisruptionBudget", "poddisruptionbudgets", json!({"selector": selector})),
        (
            "autoscaling/v2",
            "HorizontalPodAutoscaler",
            "horizontalpodautoscalers",
            json!({"scaleTargetRef": target, "maxReplicas": 9}),
        ),
    ];
    all.map(|(api_version, name, plural, spec)| Kind { api_version, name, plural, spec }).into()
}

impl Kind {
    fn group_path(&self) -> String {
        format!("/{}/{}", if self.api_version.contains('/') { "apis" } else { "api" }, self.api_version)
    }
}

/// A namespace at one server.
struct Side {
    client: Client,
    base: &'static str,
    namespace: &'static str,
    encoder: Encoder,
}

/// How a manifest is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verb {
    Apply,
    Replace,
    /// Creates and replaces as a typed client does.
    Protobuf,
    MergePatch,
    StrategicPatch,
}

impl Side {
    fn collection(&self, kind: &Kind) -> String {
        format!("{}{}/namespaces/{}/{}", self.base, kind.group_path(), self.namespace, kind.plural)
    }

    async fn get(&self, kind: &Kind, name: &str) -> Result<Value> {
        Ok(self.client.get(&format!("{}/{name}", self.collection(kind))).await?.json())
    }

    async fn send(&self, method: Method, path: &str, verb: Verb, manifest: &Value) -> Result<Answer> {
        let encoded = if verb == Verb::Protobuf { self.encoder.encode(manifest)? } else { None };
        match encoded {
            Some(body) => self.client.request(method, path, "application/vnd.kubernetes.protobuf", body.into()).await,
            None => self.client.request(method, path, "application/json", manifest.to_string().into()).await,
        }
    }

    /// Writes a manifest. `before` is the last one that was accepted.
    async fn write(&self, kind: &Kind, verb: Verb, before: Option<&Value>, manifest: &Value) -> Result<Answer> {
        let name = text(&manifest["metadata"]["name"]);
        let path = format!("{}/{name}?fieldManager=oracle", self.collection(kind));
        let (form, body) = match (verb, before) {
            (Verb::Apply, _) => ("apply-patch+yaml", manifest.clone()),
            (_, None) => return self.send(Method::POST, &self.collection(kind), verb, manifest).await,
            (Verb::MergePatch, Some(before)) => ("merge-patch+json", merge_patch(before, manifest)),
            (Verb::StrategicPatch, Some(before)) => ("strategic-merge-patch+json", merge_patch(before, manifest)),
            // As `kubectl replace`. The agent's writes make conflicts, which a cluster's controllers do, too.
            (Verb::Replace | Verb::Protobuf, Some(_)) => loop {
                let mut manifest = manifest.clone();
                manifest["metadata"]["resourceVersion"] =
                    self.get(kind, name).await?["metadata"]["resourceVersion"].take();
                let answer = self.send(Method::PUT, &path, verb, &manifest).await?;
                if answer.status != 409 {
                    return Ok(answer);
                }
            },
        };
        self.client.request(Method::PATCH, &path, &format!("application/{form}"), body.to_string().into()).await
    }
}

/// One field, and what is done with it.
struct Trial<'a> {
    kind: &'a Kind,
    types: Types<'a>,
    field: Field<'a>,
    /// Its draw.
    number: u64,
}

#[derive(Default)]
struct Outcome {
    steps: usize,
    /// The steps that the cluster has accepted.
    accepted: usize,
    differences: Vec<String>,
}

struct Oracle {
    workspace: Side,
    /// The workspace's namespace in the cluster.
    copies: Side,
    direct: Side,
}

impl Trial<'_> {
    fn manifest(&self, value: Option<&Value>) -> Value {
        let mut spec = self.kind.spec.clone();
        if let Some((value, schema)) = value.zip(self.types.spec_of(self.kind.name)) {
            self.types.set(&mut spec, schema, &self.field.path, value);
        }
        let name = format!("f{:x}", self.number >> 16);
        json!({"apiVersion": self.kind.api_version, "kind": self.kind.name, "metadata": {"name": name}, "spec": spec})
    }
}

impl Oracle {
    /// The manifests of a trial: with the first two values that the cluster takes, or else with one that it refuses. The
    /// first and the last have no value, but every other trial begins with one.
    async fn manifests(&self, trial: &Trial<'_>) -> Result<Vec<Value>> {
        let (dry_run, mut valid) = (format!("{}?dryRun=All", self.direct.collection(trial.kind)), Vec::new());
        let all = Vec::from_iter(trial.types.values(&trial.field).iter().map(|value| trial.manifest(Some(value))));
        for manifest in &all {
            if valid.len() < 2 && self.direct.client.post(&dry_run, manifest).await?.status.is_success() {
                valid.push(manifest.clone());
            }
        }
        let with_values = if valid.is_empty() { all.into_iter().take(1).collect() } else { valid };
        let first = (trial.number & 4 == 0).then(|| trial.manifest(None));
        Ok(first.into_iter().chain(with_values).chain([trial.manifest(None)]).collect())
    }

    async fn run(&self, trial: Trial<'_>) -> Result<Outcome> {
        let verbs = [Verb::Apply, Verb::Replace, Verb::Protobuf, Verb::MergePatch, Verb::StrategicPatch];
        let (kind, verb) = (trial.kind, verbs[usize::try_from(trial.number % 5)?]);
        let (mut outcome, mut before) = (Outcome::default(), None);
        for manifest in self.manifests(&trial).await? {
            let expected = self.direct.write(kind, verb, before.as_ref(), &manifest).await?;
            let got = self.workspace.write(kind, verb, before.as_ref(), &manifest).await?;
            let [said, due] = [&got, &expected].map(|answer| answer.json()["message"].to_string());
            outcome.steps += 1;
            let is_lenient = before.is_some() && meant::LENIENCIES.iter().any(|words| due.contains(words));
            if is_lenient || meant::REFUSALS.iter().any(|words| said.contains(words)) {
                break;
            }

            let difference = match got.status == expected.status {
                true if expected.status.is_success() => self.settled_difference(kind, &manifest).await?,
                true => None,
                false => Some(format!("{} {said}, not {} {due}", got.status, expected.status)),
            };
            if let Some(difference) = difference {
                let (field, step) = (trial.field.path.join("."), outcome.steps);
                outcome.differences.push(format!("{} {field}, {verb:?}, step {step}: {difference}", kind.name));
                break;
            }
            if expected.status.is_success() {
                (outcome.accepted, before) = (outcome.accepted + 1, Some(manifest));
            }
        }
        Ok(outcome)
    }

    /// The first difference that remains between the direct object and the copy or the order.
    async fn settled_difference(&self, kind: &Kind, manifest: &Value) -> Result<Option<String>> {
        let (name, begun) = (text(&manifest["metadata"]["name"]), Instant::now());
        let expected = leaves(&self.direct.get(kind, name).await?);
        loop {
            let (order, copy) = (self.workspace.get(kind, name).await?, self.copies.get(kind, name).await?);
            let delivered = items(&order["status"]["conditions"]).iter().find(|own| own["type"] == "Delivered");
            let delivered = delivered.unwrap_or(&Value::Null);
            let has_arrived =
                delivered["status"] == "True" && delivered["observedGeneration"] == order["metadata"]["generation"];
            let mut differences =
                [("the copy", &copy), ("the order", &order)].into_iter().filter_map(|(side, object)| {
                    let found = leaves(object);
                    let path =
                        expected.keys().chain(found.keys()).find(|path| expected.get(*path) != found.get(*path))?;
                    Some(format!("{side} has {path} = {:?}, not {:?}", found.get(path), expected.get(path)))
                });
            let difference =
                if has_arrived { differences.next() } else { Some(format!("it is not delivered: {delivered}")) };
            if difference.is_none() || begun.elapsed() > PATIENCE {
                return Ok(difference);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

/// The compared values of an object's `spec`, by their paths.
fn leaves(object: &Value) -> BTreeMap<String, String> {
    fn add(path: String, value: &Value, all: &mut BTreeMap<String, String>) {
        match value {
            _ if meant::is_ignored(&path) => {}
            Value::Object(fields) if !fields.is_empty() => {
                fields.iter().for_each(|(name, value)| add(format!("{path}.{name}"), value, all));
            }
            Value::Array(list) => {
                list.iter().enumerate().for_each(|(at, value)| add(format!("{path}[{at}]"), value, all))
            }
            _ => drop(all.insert(path, value.to_string())),
        }
    }
    let mut all = BTreeMap::new();
    add("spec".to_owned(), &object["spec"], &mut all);
    all
}

/// Draws so many fields, in turn from each kind: the kinds with pods have most of them.
fn draw<'a>(kinds: &'a [Kind], documents: &'a [Value], seed: u64, count: usize) -> Result<Vec<Trial<'a>>> {
    let mut all = Vec::new();
    for (kind, document) in kinds.iter().zip(documents) {
        let types = Types(&document["components"]["schemas"]);
        let fields = types.fields(types.spec_of(kind.name).context("the document has the kind")?, &[]).into_iter();
        let trials =
            fields.filter(|field| !meant::is_ignored(&format!("spec.{}", field.path.join(".")))).map(|field| {
                let mut hasher = DefaultHasher::new();
                (seed, kind.name, &field.path).hash(&mut hasher);
                Trial { kind, types, field, number: hasher.finish() }
            });
        let mut trials = Vec::from_iter(trials);
        trials.sort_by_key(|trial| trial.number);
        all.extend(trials.into_iter().enumerate());
    }
    all.sort_by_key(|(turn, _)| *turn);
    Ok(all.into_iter().take(count).map(|(_, trial)| trial).collect())
}

#[test]
#[ignore = "needs kubectl, Go and the programs of docs/tour/programs"]
fn every_field_reaches_the_cluster_as_it_would_directly() -> Result<()> {
    let count = std::env::var("HANSE_FIELDS").map_or(Ok(FIELDS_BY_DEFAULT), |count| count.parse())?;
    let seed = std::env::var("HANSE_SEED").map_or(Ok(1), |seed| seed.parse())?;
    runtime()?.block_on(async {
        let federation = Federation::up("eu", 1)?;
        let encoder = Encoder::build(federation.path())?;
        let admission = federation.path().join("admission.yaml");
        std::fs::write(&admission, RESTRICTED_BY_DEFAULT)?;
        let mut rig = Rig::start(federation, &format!("--admission-control-config-file {}", admission.display())).await?;
        rig.start_agent().await?;
        rig.give_ownership()?;
        rig.run(
            "hanse api publish --from root:kube --export compute --workloads --daemon-sets && hanse ws create :root:shop &&
             shows 'begin with shop-' hanse api bind -w :root:shop root:compute --accept all && owner create namespace direct",
        )?;
        let refusal = rig.run("! at shop run plain --image one")?;
        ensure!(refusal.contains("violates PodSecurity \"restricted"), "the cluster's default is lowered: {refusal}");

        let side = |client, base, namespace| Side { client, base, namespace, encoder: encoder.clone() };
        let oracle = Oracle {
            workspace: side(rig.federation.client("eu-1")?, "/clusters/root:shop", "default"),
            copies: side(rig.owner()?, "", "shop-default"),
            direct: side(rig.owner()?, "", "direct"),
        };

        let (kinds, mut documents) = (kinds(), Vec::new());
        for kind in &kinds {
            documents.push(oracle.direct.client.get(&format!("/openapi/v3{}", kind.group_path())).await?.ok()?);
        }
        let trials = stream::iter(draw(&kinds, &documents, seed, count)?).map(|trial| oracle.run(trial));
        let outcomes: Vec<Outcome> = trials.buffer_unordered(AT_A_TIME).try_collect().await?;

        let sum = |of: fn(&Outcome) -> usize| outcomes.iter().map(of).sum::<usize>();
        let (steps, accepted) = (sum(|own| own.steps), sum(|own| own.accepted));
        let differences = Vec::from_iter(outcomes.iter().flat_map(|own| own.differences.iter().map(String::as_str)));
        println!("{} fields, {steps} steps, {accepted} accepted alike, {} differences", outcomes.len(), differences.len());
        ensure!(differences.is_empty(), "{}", differences.join("\n"));
        ensure!(accepted > outcomes.len(), "the cluster has accepted too few steps to show anything");
        Ok(())
    })
}
