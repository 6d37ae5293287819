//! `hanse revoke`: takes back one grant, or ends all that a name holds.

use clap::Args;
use serde_json::json;

use crate::client::{self, Client, ClientError};
use crate::grant::Grant;
use crate::holdings::{Holding, Holdings};
use crate::kube::Kube;
use crate::output;
use crate::people::known;
use crate::table::render;

#[derive(Debug, Args)]
pub(crate) struct Revoke {
    /// A user, group:NAME, or serviceaccount:NAMESPACE:NAME
    subject: String,
    /// A ClusterRole: view, edit, admin, cluster-admin, or one of the workspace's own
    #[arg(required_unless_present = "all")]
    role: Option<String>,
    /// The workspace
    #[arg(default_value = ".")]
    workspace: String,
    /// In this namespace only
    #[arg(short, long)]
    namespace: Option<String>,
    /// End every grant of a user or a group in every workspace, a creator's too, and close the user's home. For administrators
    #[arg(long, conflicts_with_all = ["role", "workspace", "namespace"])]
    pub(crate) all: bool,
    #[command(flatten)]
    kube: Kube,
}

impl Revoke {
    /// Only `--all` asks the client.
    pub(crate) fn run(&self, client: &Client, as_json: bool) -> Result<String, ClientError> {
        let Self { subject, role, workspace, namespace, kube, .. } = self;
        if let Some(role) = role {
            return Grant::new(kube, subject.clone(), role.clone(), workspace.clone())
                .within(namespace.clone())
                .revoke(as_json);
        }
        if subject.starts_with("serviceaccount:") {
            let reason = "a service account belongs to one workspace: delete it there, which ends its tokens";
            return Err(ClientError::Refused(reason.to_owned()));
        }

        let response = known(client.ask(&json!({"request": "revoke-all", "subject": subject})))?;
        let ended: Holdings = client::read(&response)?;
        let text = if as_json { format!("{response:#}\n") } else { describe(subject, &ended) };

        // A region that is away follows by itself. Any other gap needs the command again.
        let Some(gap) = ended.incomplete.iter().find(|part| !part.follows) else { return Ok(text) };
        output::show(&text)?;
        Err(ClientError::Refused(format!(
            "{subject} may keep grants in region {}: {}: type the command again when that has changed",
            gap.region, gap.error
        )))
    }
}

fn describe(subject: &str, ended: &Holdings) -> String {
    let row = |holding: &Holding| {
        let what = match (&*holding.kind, &holding.role) {
            ("home", _) => "the home is closed".to_owned(),
            (_, Some(role)) => format!("role {role}"),
            (kind, None) => kind.to_owned(),
        };
        vec![holding.workspace.clone(), what, holding.object.clone()]
    };
    let rows: Vec<Vec<String>> = ended.holdings.iter().map(row).collect();
    let grants = ended.holdings.iter().filter(|holding| holding.kind == "grant").count();

    let mut lines = vec![match grants {
        0 if subject.starts_with("group:") => format!("no binding names {subject}"),
        0 => format!("no binding names the user {subject}; for a group, write group:{subject}"),
        1 => format!("ended 1 grant of {subject}"),
        _ => format!("ended {grants} grants of {subject}"),
    }];
    for part in ended.incomplete.iter().filter(|part| part.follows) {
        let region = &part.region;
        lines.push(format!(
            "region {region} has not confirmed it ({}), and follows as soon as it reaches another",
            part.error
        ));
    }
    if !subject.starts_with("group:") {
        lines.push(format!(
            "what the groups of {subject} hold stays, and so does a token: `hanse user remove` ends that"
        ));
    }
    let table = if rows.is_empty() { String::new() } else { render(&["WORKSPACE", "ENDED", "OBJECT"], &rows) };
    table + &output::lines(&lines)
}
