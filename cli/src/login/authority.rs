//! Decides which authority verifies a server, before anything else that the server says is believed.

use std::fs;
use std::io::{self, BufRead, IsTerminal, Read, Write};
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hanse_schema::value::text;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::say;
use crate::client::ClientError;
use crate::kube::Kube;
use crate::kubeconfig::{Context, Kubeconfig};

/// The page that lists a server's issuers and its authority.
pub(super) const PAGE: &str = "/access/login";
const ANSWER_BYTES_MAX: u64 = 1024;

/// Gives the server's context an authority, unless only the system's roots verify it. Returns the page, verified by that.
///
/// The first of these counts: the file, the fingerprint, the kubeconfig, the system's roots, the user's answer.
pub(super) fn establish(
    server: &mut Context,
    kubeconfig: &Kubeconfig,
    file: Option<&Path>,
    fingerprint: Option<&str>,
) -> Result<Value, ClientError> {
    if let Some(path) = file {
        let pem = fs::read(path).map_err(|source| ClientError::File { path: path.to_owned(), source })?;
        *server = with_authority(server, &pem);
        return page(server);
    }
    let known = kubeconfig.contexts().find(|known| known.server().0 == server.server().0 && known.has_authority());
    if let Some(mut known) = known.filter(|_| fingerprint.is_none()) {
        known.set_place(server.place());
        server.cluster = known.cluster;
        return page(server).map_err(|error| match error {
            ClientError::NoResponse { server, why } if why.contains("certificate") => ClientError::Refused(format!(
                "the authority of the context {:?} does not verify {server} ({why}): if your administrator has \
                 replaced it, give the new --fingerprint",
                known.name
            )),
            error => error,
        });
    }
    let mut unverified = server.clone();
    unverified.cluster["insecure-skip-tls-verify"] = json!(true);
    let offered = page(&unverified)?;
    if fingerprint.is_none()
        && let Ok(verified) = page(server)
    {
        // The server's own authority also vouches for the other regions.
        let own = with_authority(server, text(&verified["certificateAuthority"]).as_bytes());
        if page(&own).is_ok() {
            *server = own;
        }
        return Ok(verified);
    }
    let (host, pem) = (server.server().0, text(&offered["certificateAuthority"]));
    let own = with_authority(server, pem.as_bytes());
    let verified = page(&own).map_err(|_error| {
        ClientError::Refused(format!(
            "{host} names no authority that verifies it under this name: take the address that your administrator has \
             given you, or give --certificate-authority FILE"
        ))
    })?;
    confirm(host, &format!("{:x}", Sha256::digest(pem)), fingerprint).map_err(ClientError::Refused)?;
    *server = own;
    Ok(verified)
}

/// Gets the page without credentials.
pub(super) fn page(server: &Context) -> Result<Value, ClientError> {
    Kube::of(server).get(PAGE).map_err(|error| match error {
        ClientError::Status { reason, .. } if reason == "Forbidden" || reason == "NotFound" => no_login(server),
        ClientError::Unauthorized => no_login(server),
        error => error,
    })
}

fn no_login(server: &Context) -> ClientError {
    ClientError::Refused(format!(
        "{} offers no login: it is older than Hanse 0.3, or admits no request without credentials; ask your \
         administrator for a kubeconfig",
        server.server().0
    ))
}

fn with_authority(server: &Context, pem: &[u8]) -> Context {
    let mut server = server.clone();
    server.cluster["certificate-authority-data"] = STANDARD.encode(pem).into();
    server
}

/// Compares a fingerprint with the wanted one, or lets the user compare it.
fn confirm(host: &str, found: &str, wanted: Option<&str>) -> Result<(), String> {
    match wanted {
        Some(wanted) if wanted.trim().eq_ignore_ascii_case(found) => return Ok(()),
        Some(_) => {
            return Err(format!(
                "the authority of {host} has another fingerprint, {found}: do not log in; ask your administrator"
            ));
        }
        None => {}
    }
    say(&format!("The authority of {host} is unknown here. Its fingerprint is"));
    say(&format!("  {found}"));
    say("Compare it with your administrator's `sha256sum /etc/hanse/api-ca.crt`.");
    if !io::stdin().is_terminal() {
        return Err(
            "there is no terminal to ask: give --fingerprint SHA256, or --certificate-authority FILE".to_owned()
        );
    }
    drop(write!(io::stderr(), "Trust it? [y/N] "));
    let mut answer = String::new();
    io::stdin().lock().take(ANSWER_BYTES_MAX).read_line(&mut answer).map_err(|error| error.to_string())?;
    match &*answer.trim().to_lowercase() {
        "y" | "yes" => Ok(()),
        _ => Err("the authority is not trusted, and nothing has changed".to_owned()),
    }
}
