//! A federation with a real cluster, which is mounted as `root:kube` and has the kinds of `boats.yaml`.

use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::agent::Agent;
use crate::binary::{binary, project};
use crate::client::Client;
use crate::federation::{Federation, kubeconfig};
use crate::needs;
use crate::upstream::Upstream;

/// The path of boats in all namespaces.
pub const BOATS: &str = "/apis/sea.example.com/v1/boats";
/// Publishes them from `root:provider`.
pub const PUBLISH: &str = "hanse api publish -w :root:provider --from root:kube --export boats boats.sea.example.com";

/// `owner` is kubectl of the cluster's administrator, and `at WORKSPACE` that of Hanse's. `shows TEXT COMMAND...`
/// repeats a command until it prints the text, and `gone COMMAND...` until it finds no object. `object KIND NAME SPEC`
/// prints a manifest, and `owned KIND NAME NAMESPACE OWNER FIELDS` creates an object that a boat in the cluster owns.
const FUNCTIONS: &str = r#"
set -o pipefail
owner() { kubectl --kubeconfig "$HERE/kube.kubeconfig" "$@"; }
at() { kubectl --server "$SERVER/clusters/root:$1" "${@:2}"; }
shows() { local out; until out=$("${@:2}" 2>&1); [[ $out == *"$1"* ]]; do ((SECONDS < ${PATIENCE:-55})) || { echo "$out"; return 1; }; sleep 0.1; done; echo "$out"; }
gone() { shows NotFound "$@"; }
as_agent() {
    jq -j '.key, .certificate' agent.json >agent.pem
    kubectl --kubeconfig /dev/null --server "$SERVER$1" --insecure-skip-tls-verify --client-certificate agent.pem --client-key agent.pem "${@:2}"
}
object() { echo "{\"apiVersion\": \"sea.example.com/v1\", \"kind\": \"$1\", \"metadata\": {\"name\": \"$2\"}, \"spec\": ${3:-{\}}}"; }
boat() { object Boat "$2" "${3:-{\}}" | at "$1" apply -f - "${@:4}"; }
delivered() { at "$1" wait --for condition=Delivered "boat/$2" --timeout ${PATIENCE:-55}s "${@:3}"; }
why() { at "$1" get "$2" -o jsonpath='{.status.conditions[*].reason}: {.status.conditions[*].message}' "${@:3}"; }
team() { hanse ws create ":root:$1" --region "$2" && shows 'is bound' hanse api bind -w ":root:$1" root:provider:boats "${@:3}"; }
owned() {
    local version=v1 uid=$(owner get boat "$4" -n "$3" -o jsonpath={.metadata.uid}) && [[ $1 != Sail ]] || version=sea.example.com/v1
    local owners="[{\"apiVersion\": \"sea.example.com/v1\", \"kind\": \"Boat\", \"name\": \"$4\", \"uid\": \"$uid\"}]"
    owner apply -n "$3" -f - <<<"{\"apiVersion\": \"$version\", \"kind\": \"$1\", \"metadata\": {\"name\": \"$2\", \"ownerReferences\": $owners}, $5}"
}
"#;

/// Everything ends with this value.
pub struct Rig {
    /// Named `agent`, while it runs.
    pub agent: Option<Agent>,
    /// The provider's cluster.
    pub cluster: Upstream,
    /// Its first region has `root`, the mount and `root:provider`.
    pub federation: Federation,
}

impl Rig {
    /// Starts the cluster with further flags, and with its controllers. No agent runs yet.
    ///
    /// # Errors
    /// A program is missing or fails.
    pub async fn start(federation: Federation, flags: &str) -> Result<Self> {
        needs::programs(&["kubectl"])?;
        let cluster = Upstream::start(&federation, flags).await?;
        let mut rig = Self { agent: None, cluster, federation };
        let crds = project().join("tests/harness/boats.yaml");
        rig.run(&format!("owner apply -f '{}' && owner wait --for condition=Established crds --all", crds.display()))?;
        rig.cluster.start_controllers()?;
        rig.run("hanse ws create :root:provider")?;
        Ok(rig)
    }

    /// Starts the agent with its stored identity, if it has one, and waits for its mount.
    ///
    /// # Errors
    /// It does not reach the cluster.
    pub async fn start_agent(&mut self) -> Result<()> {
        self.start_agent_with(&[]).await
    }

    /// As [`Rig::start_agent`], with further flags.
    ///
    /// # Errors
    /// As there.
    pub async fn start_agent_with(&mut self, flags: &[&str]) -> Result<()> {
        let clusters = self.cluster.kubeconfig(&format!("https://{}", self.cluster.access.address)).to_string();
        let agent = self.agent.insert(Agent::start(&self.federation, "agent", &clusters, flags)?);
        agent.says("kube answers", 1).await?;
        self.run("shows Ready kubectl get clustermount kube").map(drop)
    }

    /// Lets Hanse's administrator own the cluster.
    ///
    /// # Errors
    /// The cluster refuses.
    pub fn give_ownership(&self) -> Result<()> {
        self.run("owner create clusterrolebinding hanse:cluster-admin --clusterrole cluster-admin --group hanse:cluster-admin").map(drop)
    }

    /// The lines that define the variables and functions of a shell.
    ///
    /// # Errors
    /// `hanse` cannot be built.
    pub fn prelude(&self) -> Result<String> {
        let (hanse, members) = (binary("hanse")?, self.federation.members()?);
        Ok(format!(
            "export PATH='{}':$PATH HERE='{}' KUBECONFIG='{}' SERVER=https://{}; export HOME=$HERE; cd \"$HERE\"{FUNCTIONS}",
            hanse.parent().context("a program has a directory")?.display(),
            self.federation.path().display(),
            kubeconfig(&self.federation).display(),
            members.first().context("a federation has a daemon")?.api,
        ))
    }

    /// Runs a line in such a shell, and returns what it prints.
    ///
    /// # Errors
    /// It fails.
    pub fn run(&self, line: &str) -> Result<String> {
        let output = Command::new("bash").args(["-c", &format!("exec 2>&1\n{}{line}", self.prelude()?)]).output()?;
        let printed = String::from_utf8_lossy(&output.stdout).into_owned();
        ensure!(output.status.success(), "{line} fails:\n{printed}");
        Ok(printed)
    }

    /// A client of the cluster's administrator.
    ///
    /// # Errors
    /// Its authority is unusable.
    pub fn owner(&self) -> Result<Client> {
        Client::new(self.cluster.access.clone())
    }
}

/// The path of the boats of a namespace.
#[must_use]
pub fn boats_in(namespace: &str) -> String {
    format!("/apis/sea.example.com/v1/namespaces/{namespace}/boats")
}

/// A boat.
#[must_use]
pub fn boat(name: &str, spec: &Value) -> Value {
    json!({"apiVersion": "sea.example.com/v1", "kind": "Boat", "metadata": {"name": name}, "spec": spec})
}
