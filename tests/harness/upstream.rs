//! A real kube-apiserver with its etcd, and on request its controllers.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::binary::project;
use crate::client::{Access, Client, certificates};
use crate::federation::Federation;
use crate::needs;

const TOKEN: &str = "hush";

/// A process that ends with this value.
pub struct Process(pub Child);

impl Drop for Process {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Its files are in the federation's directory, and begin with its name. `<name>.kubeconfig` is the administrator's.
pub struct Upstream {
    /// Of an administrator.
    pub access: Access,
    /// The API server, while it runs.
    pub server: Option<Process>,
    etcd: Option<Process>,
    controllers: Option<Process>,
    /// The scheduler and KWOK.
    node: Vec<Process>,
    name: String,
    directory: PathBuf,
    /// The flags of etcd and of the API server.
    flags: [String; 2],
}

impl Upstream {
    /// Starts one named `kube` with further flags, and waits until it is ready.
    ///
    /// # Errors
    /// A program is missing, or does not become ready.
    pub async fn start(federation: &Federation, flags: &str) -> Result<Self> {
        Self::named(federation, "kube", flags).await
    }

    /// As [`Upstream::start`].
    ///
    /// # Errors
    /// As there.
    pub async fn named(federation: &Federation, name: &str, flags: &str) -> Result<Self> {
        let directory = federation.path().to_owned();
        let own = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()])?;
        fs::write(directory.join(format!("{name}.crt")), own.cert.pem())?;
        fs::write(directory.join(format!("{name}.key")), own.signing_key.serialize_pem())?;
        fs::write(
            directory.join(format!("{name}.csv")),
            format!("{TOKEN},admin,admin,system:masters\nof-agent,agent,agent,system:masters\n"),
        )?;
        let (etcd, peer, api) = (federation.spare_address()?, federation.spare_address()?, federation.spare_address()?);
        let of_etcd = format!(
            "--data-dir {name}-etcd --listen-client-urls http://{etcd} --advertise-client-urls http://{etcd} --listen-peer-urls http://{peer}"
        );
        let of_api = format!(
            "--etcd-servers http://{etcd} --bind-address 127.0.0.1 --advertise-address 127.0.0.1 --secure-port {} \
             --endpoint-reconciler-type none --service-cluster-ip-range 10.96.0.0/24 --authorization-mode RBAC \
             --token-auth-file {name}.csv --tls-cert-file {name}.crt --tls-private-key-file {name}.key --feature-gates WatchList=false \
             --service-account-issuer https://kube.test --service-account-key-file {name}.crt \
             --service-account-signing-key-file {name}.key {flags}",
            api.port()
        );
        let ca = certificates(own.cert.pem().as_bytes())?;
        let access = Access { address: api.to_string(), ca, token: Some(TOKEN.to_owned()) };
        let (name, flags) = (name.to_owned(), [of_etcd, of_api]);
        let mut upstream =
            Self { access, server: None, etcd: None, controllers: None, node: Vec::new(), name, directory, flags };
        let mut kubeconfig = upstream.kubeconfig(&format!("https://{api}"));
        kubeconfig["users"][0]["user"]["token"] = TOKEN.into();
        fs::write(upstream.directory.join(format!("{}.kubeconfig", upstream.name)), kubeconfig.to_string())?;
        upstream.resume().await?;
        Ok(upstream)
    }

    /// The kubeconfig of the user `agent`, with a way to the server. Its context has the cluster's name.
    #[must_use]
    pub fn kubeconfig(&self, server: &str) -> Value {
        let (name, authority) = (&self.name, self.directory.join(format!("{}.crt", self.name)));
        json!({
            "current-context": name, "contexts": [{"name": name, "context": {"cluster": name, "user": name}}],
            "clusters": [{"name": name, "cluster": {"server": server, "certificate-authority": authority}}],
            "users": [{"name": name, "user": {"token": "of-agent"}}],
        })
    }

    /// Starts the controllers that complete deletions, count quotas and aggregate roles.
    ///
    /// # Errors
    /// The program is missing.
    pub fn start_controllers(&mut self) -> Result<()> {
        let few = "--controllers namespace,garbagecollector,resourcequota,clusterrole-aggregation";
        let further =
            if self.node.is_empty() { few } else { "--kube-api-qps 200 --horizontal-pod-autoscaler-sync-period 1s" };
        let flags = format!("--kubeconfig {}.kubeconfig --leader-elect=false --secure-port 0 {further}", self.name);
        self.controllers = Some(self.spawn("kube-controller-manager", &flags)?);
        Ok(())
    }

    /// Starts all controllers and the scheduler. KWOK plays a node, as in the tour.
    ///
    /// # Errors
    /// A program is missing.
    pub fn run_pods(&mut self, federation: &Federation) -> Result<()> {
        let (name, address) = (&self.name, federation.spare_address()?);
        let etcd = self.flags[0].split_whitespace().nth(3).and_then(|url| url.rsplit(':').next()).unwrap_or_default();
        let stages = fs::read_to_string(project().join("docs/tour/kwok.yaml"))?.replace("POD_PORT", etcd);
        fs::write(self.directory.join("kwok.yaml"), stages.replace("pods: \"1000\"", "pods: \"5000\""))?;
        fs::write(self.directory.join("pod.txt"), "2026-01-01T00:00:00.000000000Z stdout F the shop is open\n")?;
        let of_kwok = format!(
            "--kubeconfig {name}.kubeconfig --config kwok.yaml --manage-all-nodes --node-lease-duration-seconds 40 --server-address {address} \
             --node-port {} --tls-cert-file {name}.crt --tls-private-key-file {name}.key",
            address.port()
        );
        let of_scheduler = format!("--kubeconfig {name}.kubeconfig --leader-elect=false --secure-port 0");
        fs::write(
            self.directory.join("node.json"),
            r#"{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "node"}}"#,
        )?;
        let mut create = Command::new("kubectl");
        create.current_dir(&self.directory).args(["apply", "-f", "node.json", "--cache-dir", "cache", "--kubeconfig"]);
        ensure!(create.arg(format!("{name}.kubeconfig")).output()?.status.success(), "the cluster refuses the node");
        self.node = vec![self.spawn("kwok", &of_kwok)?, self.spawn("kube-scheduler", &of_scheduler)?];
        self.start_controllers()
    }

    /// Kills the API server and etcd. Returns the directory with etcd's data.
    pub fn kill(&mut self) -> PathBuf {
        (self.server, self.etcd) = (None, None);
        self.directory.join(format!("{}-etcd", self.name))
    }

    /// Starts what does not run, and waits until the server is ready.
    ///
    /// # Errors
    /// It does not become ready.
    pub async fn resume(&mut self) -> Result<()> {
        if self.etcd.is_none() {
            self.etcd = Some(self.spawn("etcd", &self.flags[0])?);
        }
        if self.server.is_none() {
            self.server = Some(self.spawn("kube-apiserver", &self.flags[1])?);
        }
        let (admin, end) = (Client::new(self.access.clone())?, Instant::now() + Duration::from_secs(180));
        for path in ["/readyz", "/api/v1/namespaces/default"] {
            while !admin.get(path).await.is_ok_and(|answer| answer.status == 200) {
                ensure!(Instant::now() < end, "{}", fs::read_to_string(self.log("kube-apiserver"))?);
                tokio::time::sleep(Duration::from_millis(250)).await;
            }
        }
        Ok(())
    }

    fn log(&self, program: &str) -> PathBuf {
        self.directory.join(format!("{}-{program}.log", self.name))
    }

    fn spawn(&self, program: &str, flags: &str) -> Result<Process> {
        let mut command = Command::new(needs::cluster_programs(&[program])?.join(program));
        command.current_dir(&self.directory).args(flags.split_whitespace()).stdout(Stdio::null());
        Ok(Process(command.stderr(File::create(self.log(program))?).spawn()?))
    }
}
