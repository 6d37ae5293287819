//! `hanse issuer`: adds, lists and removes the OIDC issuers whose tokens count in every region.

use std::fs;
use std::path::PathBuf;

use clap::{Args, Subcommand};
use hanse_schema::value::{items, text};
use serde_json::{Value, json};

use super::age_of;
use crate::client::{Client, ClientError};
use crate::output;
use crate::table::render;

/// The request's URL holds the authority, and has room for about five certificates.
const AUTHORITY_BYTES_MAX: usize = 10_000;

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Accept an issuer's tokens in every region, and offer it to `hanse login`
    ///
    /// For rules on claims, apply a FederationIssuer in `root` with kubectl.
    #[command(after_help = "Examples:
  hanse issuer add sso --url https://login.example.com --client-id hanse --groups-claim groups
  hanse grant oidc:carol@example.com edit root:acme")]
    Add(Add),
    /// Show the issuers of the federation
    #[command(visible_alias = "ls")]
    List,
    /// End the tokens and open requests of an issuer's users in every region
    #[command(visible_alias = "rm")]
    Remove {
        /// The issuer's name
        name: String,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Add {
    /// A name for the issuer, such as sso
    name: String,
    /// The issuer's URL, exactly as its tokens have it in `iss`
    #[arg(long)]
    url: String,
    /// The public client that is registered there; tokens have it in `aud`
    #[arg(long, value_name = "ID")]
    client_id: String,
    /// The claim with the user's name
    #[arg(long, value_name = "CLAIM", default_value = "email")]
    username_claim: String,
    /// The claim with the user's groups
    #[arg(long, value_name = "CLAIM")]
    groups_claim: Option<String>,
    /// Begin the names of its users and groups with this, so that the issuer cannot name others
    #[arg(long, value_name = "TEXT", default_value = "oidc:")]
    prefix: String,
    /// A scope that `hanse login` asks for; repeat it for more [default: email, profile, offline_access]
    #[arg(long = "scope", value_name = "SCOPE", value_delimiter = ',')]
    scopes: Vec<String>,
    /// The authority of the issuer's certificate, in PEM [default: the system's roots]
    #[arg(long, value_name = "FILE")]
    certificate_authority: Option<PathBuf>,
}

pub(crate) fn run(client: &Client, verb: &Verb, as_json: bool) -> Result<String, ClientError> {
    let (response, lines) = match verb {
        Verb::Add(add) => {
            let added = super::add(client, "issuer", &add.object()?)?;
            let own = items(&added["regions"]).iter().find(|region| region["name"] == added["region"]);
            let server = own.map_or("URL", |region| text(&region["server"]));
            let lines = [
                format!("added the issuer {}; `hanse status` warns if a daemon cannot fetch its keys", add.name),
                format!("people log in with: hanse login {server}"),
            ];
            (json!({"name": add.name, "regions": added["regions"]}), output::lines(&lines))
        }
        Verb::List => {
            let response = super::list(client, "issuer")?;
            let lines = table(&response);
            (response, lines)
        }
        Verb::Remove { name } => super::remove(client, "issuer", name)?,
    };
    Ok(if as_json { format!("{response:#}\n") } else { lines })
}

impl Add {
    fn object(&self) -> Result<Value, ClientError> {
        if self.prefix.is_empty() || "system:".starts_with(&self.prefix) || self.prefix.starts_with("system:") {
            let why = "with this --prefix the issuer could name an administrator: take one such as oidc:";
            return Err(ClientError::Refused(why.to_owned()));
        }
        let mut spec = json!({
            "issuer": {"url": self.url, "audiences": [self.client_id]},
            "claimMappings": {"username": {"claim": self.username_claim, "prefix": self.prefix}},
            "login": {"clientID": self.client_id, "scopes": self.scopes},
        });
        if let Some(claim) = &self.groups_claim {
            spec["claimMappings"]["groups"] = json!({"claim": claim, "prefix": self.prefix});
        }
        if let Some(path) = &self.certificate_authority {
            let pem = fs::read_to_string(path).map_err(|source| ClientError::File { path: path.clone(), source })?;
            // The audit log would keep a key.
            if pem.len() > AUTHORITY_BYTES_MAX || pem.contains("PRIVATE KEY") || !pem.contains("BEGIN CERTIFICATE") {
                return Err(ClientError::Refused(format!(
                    "{}: give a file with only the issuer's authority, in PEM, of at most {AUTHORITY_BYTES_MAX} bytes",
                    path.display()
                )));
            }
            spec["issuer"]["certificateAuthority"] = pem.trim_start_matches('\u{feff}').into();
        }
        Ok(json!({"metadata": {"name": self.name}, "spec": spec}))
    }
}

fn table(response: &Value) -> String {
    let now_ms = response["now_ms"].as_u64().unwrap_or_default();
    let row = |issuer: &Value| {
        let spec = &issuer["spec"];
        let cells = [&issuer["metadata"]["name"], &spec["issuer"]["url"], &spec["login"]["clientID"]];
        cells.into_iter().map(|cell| cell.as_str().unwrap_or("-").to_owned()).chain([age_of(issuer, now_ms)]).collect()
    };
    render(&["NAME", "URL", "CLIENT", "AGE"], &items(&response["items"]).iter().map(row).collect::<Vec<_>>())
}
