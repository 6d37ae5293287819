//! `hanse ws PATH`: points kubectl at a workspace. It uses the same two contexts as kcp's plugin, so the two tools can
//! be mixed.

use std::io::IsTerminal;
use std::path::Path;

use clap::Args;
use hanse_schema::workspace_mark;
use hanse_usage::quoted;
use serde_json::json;

use crate::client::ClientError;
use crate::kube::Kube;
use crate::kubeconfig::{Context, extension, regions, set_extension};
use crate::output;
use crate::workspace_path::{below_home, home, join, resolve};

const CURRENT: &str = "workspace.kcp.io/current";
const PREVIOUS: &str = "workspace.kcp.io/previous";
/// The extension of a cluster that names the user's home. The URL has the home's id, which every daemon understands.
const HOME: &str = "hanse.dev/home";

#[derive(Debug, Default, PartialEq, Eq, Args)]
pub(super) struct Enter {
    /// Talk to this region from now on [default: that of the context, or another if it does not answer]
    #[arg(long, value_name = "REGION")]
    via: Option<String>,
    /// For one shell only: print a command that gives it a current workspace of its own
    #[arg(long)]
    shell: bool,
}

impl Enter {
    pub(super) fn run(&self, kube: &Kube, typed: &str, as_json: bool) -> Result<String, ClientError> {
        let from = kube.context()?;
        let refused = |why: &str| ClientError::Refused(why.to_owned());
        let to = match (typed, &self.via) {
            (".", None) if self.shell => from.clone(),
            (".", None) => return Ok(shown(&from, as_json)),
            ("-", None) => {
                kube.kubeconfig()?.context(Some(PREVIOUS)).or(Err(refused("no workspace was entered before")))?
            }
            ("-", Some(_)) => return Err(refused("`-` returns to the region of before, too: type --via afterwards")),
            (_, None) => destination(kube, typed)?,
            (_, Some(region)) => destination(&kube.via(region)?, typed)?,
        };
        let mut kubeconfig = kube.kubeconfig()?;
        let files = self.shell.then(|| kubeconfig.add_first_file()).transpose()?;
        kubeconfig.switch(&[(PREVIOUS, &from), (CURRENT, &to)], CURRENT)?;
        Ok(files.map_or_else(|| shown(&to, as_json), |files| for_shell(&to, &files, as_json)))
    }
}

/// The context of a workspace that the user may enter, at the region that has answered.
fn destination(kube: &Kube, typed: &str) -> Result<Context, ClientError> {
    let place = match typed {
        "." => kube.context()?.place().to_owned(),
        ":admin" => "/services/admin".to_owned(),
        _ => format!("/clusters/{}", resolve(kube, typed)?),
    };
    kube.get(&format!("{place}/apis")).map_err(|error| match error {
        ClientError::Status { reason, .. } if reason == "Forbidden" => ClientError::Refused(format!(
            "{} does not exist, or you may not enter it: `hanse ws tree` shows where you may",
            place.trim_start_matches("/clusters/")
        )),
        error => error,
    })?;
    let mut to = kube.reached()?;
    to.set_place(&place);
    if below_home(typed).is_some() {
        let home = home(kube)?;
        set_extension(
            &mut to.cluster,
            HOME,
            json!({"cluster": home["spec"]["cluster"], "path": workspace_mark::of(&home)}),
        );
    }
    // An older daemon lists no regions, and a user of one workspace may not ask. The known ones stay then.
    if let Some(Ok(all)) = to.has_authority().then(|| kube.regions()) {
        regions::note(&mut to.cluster, &all);
    }
    Ok(to)
}

/// Standard output gets only what the shell evaluates.
fn for_shell(context: &Context, files: &Path, as_json: bool) -> String {
    if as_json {
        let (path, server) = (context.server().1, &context.cluster["server"]);
        return format!("{:#}\n", json!({"path": path, "server": server, "kubeconfig": files.to_string_lossy()}));
    }
    let said = match std::io::stdout().is_terminal() {
        true => "nothing has changed yet: type the next line, or eval \"$(hanse ws --shell PATH)\"\n".to_owned(),
        false => format!("in this shell, {}", shown(context, false)),
    };
    drop(output::write(&mut std::io::stderr(), &said));
    format!("export KUBECONFIG={}\n", quoted(files))
}

fn shown(context: &Context, as_json: bool) -> String {
    let server = context.cluster["server"].as_str().unwrap_or_default();
    match context.server().1 {
        path if as_json => format!("{:#}\n", json!({"path": path, "server": server})),
        Some(path) => format!("the current workspace is {}\n", named(context, path)),
        None => format!("the current server is {server}\n"),
    }
}

/// A path that begins with the id of the user's home, as `user:NAME`. Another path stays as it is.
fn named(context: &Context, path: &str) -> String {
    let (home, (first, rest)) =
        (extension(&context.cluster, HOME), path.split_at(path.find(':').unwrap_or(path.len())));
    let name = home["path"].as_str().filter(|name| home["cluster"] == first && join(None, name).is_ok());
    format!("{}{rest}", name.unwrap_or(first))
}
