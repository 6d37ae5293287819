//! `hanse ws create`.

use clap::Args;
use serde_json::json;

use super::Survives;
use super::enter::Enter;
use crate::client::ClientError;
use crate::kube::Kube;
use crate::workspace_path::{WORKSPACES, resolve, split};

#[derive(Debug, Args)]
pub(super) struct Create {
    /// Its name in the current workspace, or its path
    name: String,
    /// Its type: NAME, or PATH:NAME
    #[arg(long = "type", value_name = "TYPE")]
    of_type: Option<String>,
    /// Where it lives [default: the region that you talk to]
    #[arg(long)]
    region: Option<String>,
    /// Choose a region by what the loss of a site does to it
    #[arg(long, value_name = "WHAT")]
    survives: Option<Survives>,
    /// Enter it
    #[arg(long)]
    enter: bool,
}

impl Create {
    pub(super) fn run(&self, kube: &Kube, as_json: bool) -> Result<String, ClientError> {
        // One word is a name, even `root`.
        let typed = if self.name.contains(':') { self.name.clone() } else { format!(".:{}", self.name) };
        let path = resolve(kube, &typed)?;
        let (parent, name) = split(&path).filter(|_| !typed.ends_with('.')).ok_or_else(|| {
            ClientError::Refused(format!("{:?} names no new workspace: write NAME, or PARENT:NAME", self.name))
        })?;
        let mut workspace = json!({"metadata": {"name": name}});
        if let Some(of_type) = &self.of_type {
            let (path, name) = of_type.trim_start_matches(':').rsplit_once(':').unwrap_or(("", of_type));
            workspace["spec"]["type"] = json!({"path": path, "name": name});
        }
        if let Some(region) = &self.region {
            workspace["spec"]["location"]["selector"]["matchLabels"]["region"] = json!(region);
        }
        if let Some((key, value)) = self.survives.map(Survives::label) {
            workspace["spec"]["location"]["selector"]["matchLabels"][key] = json!(value);
        }
        let made = kube.post(&format!("/clusters/{parent}{WORKSPACES}"), &workspace)?;
        let entered = if self.enter { Enter::default().run(kube, &format!(":{path}"), false)? } else { String::new() };
        let [phase, region] =
            [&made["status"]["phase"], &made["metadata"]["labels"]["region"]].map(|text| text.as_str().unwrap_or("?"));
        Ok(if as_json { format!("{made:#}\n") } else { format!("{path} is {phase} in region {region}\n{entered}") })
    }
}
