//! `hanse login` and `hanse logout`: OpenID Connect as a public client.
//!
//! ```text
//! server (`authority`) ──► issuer ──► `browser` or `device` ──► tokens (`cache`) ◄── `plugin` ◄── kubectl
//! ```
//!
//! The kubeconfig holds no secret. Its user runs `hanse credential ID`, and the id names a file of the cache.

mod authority;
mod browser;
mod cache;
mod device;
mod issuer;
pub(crate) mod plugin;
mod tokens;

use std::path::PathBuf;

use clap::{Args, ValueEnum};
use hanse_schema::value::{items, text};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::client::ClientError;
use crate::kube::Kube;
use crate::kubeconfig::Context;
use crate::kubeconfig::regions::{Region, note, plain_host};
use crate::output::{lines, say};
use cache::{Cache, Session};
use issuer::{Issuer, Registration};

#[derive(Debug, Args)]
#[command(after_help = "Examples:
  hanse login https://eu.example.net:6443
  hanse login https://eu.example.net:6443 --method device --certificate-authority api-ca.crt
  hanse login              again, for the current context")]
pub(crate) struct Login {
    /// The address of any region. Without it, the context's login begins anew, and the kubeconfig stays as it is
    #[arg(conflicts_with = "context")]
    url: Option<String>,
    /// How to log in [default: device if there is no display and the issuer offers it, else browser]
    #[arg(long)]
    method: Option<Method>,
    /// The port of 127.0.0.1 to which the browser returns [default: a free one]
    #[arg(long)]
    port: Option<u16>,
    /// The issuer, if the server offers several
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,
    /// Trust the authority in this file, without a question
    #[arg(long, value_name = "FILE", requires = "url")]
    certificate_authority: Option<PathBuf>,
    /// Trust the server's authority without a question if it has this fingerprint, as `sha256sum api-ca.crt` prints it
    #[arg(long, value_name = "SHA256", requires = "url", conflicts_with = "certificate_authority")]
    fingerprint: Option<String>,
    /// Begin the names of the contexts with this, such as prod-
    #[arg(long, value_name = "TEXT", requires = "url")]
    prefix: Option<String>,
    #[command(flatten)]
    kube: Kube,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Method {
    /// A browser on this machine
    Browser,
    /// A code that you type into a browser anywhere
    Device,
}

#[derive(Debug, Args)]
pub(crate) struct Logout {
    #[command(flatten)]
    kube: Kube,
}

impl Login {
    pub(crate) fn run(&self, as_json: bool) -> Result<String, ClientError> {
        match &self.url {
            Some(url) => self.first(url, as_json),
            None => self.again(as_json),
        }
    }

    fn first(&self, url: &str, as_json: bool) -> Result<String, ClientError> {
        let mut server = server_of(url)?;
        let (file, fingerprint) = (self.certificate_authority.as_deref(), self.fingerprint.as_deref());
        let kubeconfig = self.kube.kubeconfig_or_empty()?;
        let page = authority::establish(&mut server, &kubeconfig, file, fingerprint)?;
        let registration = self.registration(&page, None)?;
        let mut contexts =
            contexts(&server, &Region::all(&page["regions"]), self.prefix.as_deref().unwrap_or_default());
        let is_login = |user: &Value| plugin::id(user).is_some();
        kubeconfig.replaced(&contexts, is_login)?;
        let (session, name) = self.log_in(&server, registration)?;
        // The files may have changed while the user was in the browser.
        let kubeconfig = self.kube.kubeconfig_or_empty()?;
        // Other contexts and running programs may use the former login, so it keeps its name and its id.
        let former = kubeconfig.replaced(&contexts, is_login)?;
        let id = former.as_ref().and_then(|former| plugin::id(&former.user)).map_or_else(cache::new_id, str::to_owned);
        for context in &mut contexts {
            context.user = plugin::user(&id);
            if let Some(former) = &former {
                context.user_name.clone_from(&former.user_name);
            }
        }
        Cache::of(&id)?.lock()?.save(&session)?;
        let path = kubeconfig.add(&contexts)?.to_string_lossy();
        let names: Vec<&str> = contexts.iter().map(|context| &*context.name).collect();
        if as_json {
            return Ok(format!("{:#}\n", json!({"user": name, "kubeconfig": path, "contexts": names})));
        }
        let (all, current) = (names.join(", "), names.first().unwrap_or(&""));
        Ok(lines(&[format!("you are {name}"), format!("{path} has the contexts {all}; the current one is {current}")]))
    }

    fn again(&self, as_json: bool) -> Result<String, ClientError> {
        let advice = "give the address of a region, as in `hanse login https://eu.example.net:6443`";
        let cache = cache_of(&self.kube).map_err(|error| ClientError::Refused(format!("{error}; or {advice}")))?;
        let server = Context { user: json!({}), ..self.kube.reached()? };
        let former = cache.load().ok().flatten().map(|session| session.issuer.registration.url);
        let (session, name) =
            self.log_in(&server, self.registration(&authority::page(&server)?, former.as_deref())?)?;
        cache.lock()?.save(&session)?;
        Ok(if as_json { format!("{:#}\n", json!({"user": name})) } else { lines(&[format!("you are {name}")]) })
    }

    fn registration(&self, page: &Value, former: Option<&str>) -> Result<Registration, ClientError> {
        choose(page, self.issuer.as_deref(), former).map_err(ClientError::Refused)
    }

    /// Gets tokens from an issuer. Returns them with the name that the server gives their user.
    fn log_in(&self, server: &Context, registration: Registration) -> Result<(Session, String), ClientError> {
        let issuer = Issuer::discover(registration).map_err(ClientError::Refused)?;
        let by_device = issuer.endpoints.device_authorization_endpoint.is_some() && self.port.is_none();
        let default = if by_device && !crate::desktop::has_browser() { Method::Device } else { Method::Browser };
        let tokens = match self.method.unwrap_or(default) {
            Method::Browser => browser::log_in(&issuer, self.port.unwrap_or_default()),
            Method::Device => device::log_in(&issuer),
        };
        let session = Session { tokens: tokens.map_err(ClientError::Refused)?, issuer };
        let confirmed = Kube::of(&with_token(server, &session)).get(authority::PAGE).map_err(|error| match error {
            ClientError::Unauthorized => ClientError::Refused(format!(
                "{} has logged you in, but {} refuses its token: the daemon's log tells your administrator why, with \
                 HANSE_LOG=info,hanse_api=debug",
                session.issuer.registration.url,
                server.server().0
            )),
            error => error,
        })?;
        if session.tokens.refresh_token.is_none() {
            say("Warning: the issuer gives no refresh token, so the login ends with its first token");
        }
        Ok((session, text(&confirmed["user"]).to_owned()))
    }
}

impl Logout {
    pub(crate) fn run(&self, as_json: bool) -> Result<String, ClientError> {
        let cache = cache_of(&self.kube)?;
        let lock = cache.lock()?;
        let session = cache.load().ok().flatten();
        lock.remove()?;
        let revoked = session.map(|session| session.issuer.revoke(&session.tokens)).transpose();
        if let Err(why) = &revoked {
            say(&format!("Warning: the refresh token is deleted here, but not revoked: {why}"));
        }
        let has_revoked = revoked == Ok(Some(true));
        Ok(if as_json { format!("{:#}\n", json!({"revoked": has_revoked})) } else { "you are logged out\n".to_owned() })
    }
}

/// The cache of the selected context's login.
fn cache_of(kube: &Kube) -> Result<Cache, ClientError> {
    let context = kube.context()?;
    let other = || format!("the context {:?} is not of `hanse login`: give --context NAME", context.name);
    Cache::of(plugin::id(&context.user).ok_or_else(|| ClientError::Refused(other()))?)
}

/// A context without credentials and authority, named after its host.
fn server_of(url: &str) -> Result<Context, ClientError> {
    let cluster = json!({"server": if url.contains("://") { url.to_owned() } else { format!("https://{url}") }});
    let mut server =
        Context { name: String::new(), cluster, user_name: String::new(), user: json!({}), namespace: String::new() };
    let wrong = || ClientError::Refused("that is no address of a region: write https://HOST:PORT".to_owned());
    server.name = plain_host(server.server().0).ok_or_else(wrong)?.to_owned();
    if server.place().is_empty() {
        server.set_place("/clusters/root");
    }
    Ok(server)
}

fn with_token(server: &Context, session: &Session) -> Context {
    Context { user: json!({"token": session.tokens.id_token}), ..server.clone() }
}

/// The context of the server that the user has named, and then one for each other region.
fn contexts(server: &Context, regions: &[Region], prefix: &str) -> Vec<Context> {
    let (host, mut own) = (server.server().0, server.clone());
    if let Some(region) = regions.iter().find(|region| region.server == host) {
        own.name.clone_from(&region.name);
    }
    note(&mut own.cluster, regions);
    let others = server.per_region(regions).into_iter().filter(|other| other.server().0 != host);
    let user_name = format!("{prefix}{}", server.name);
    let named = |context: Context| Context {
        name: format!("{prefix}{}", context.name),
        user_name: user_name.clone(),
        ..context
    };
    [own].into_iter().chain(others).map(named).collect()
}

/// Takes the wanted issuer of a page, or else the only one, or else that of the former login.
fn choose(page: &Value, wanted: Option<&str>, former: Option<&str>) -> Result<Registration, String> {
    let all: Vec<_> =
        items(&page["issuers"]).iter().filter_map(|entry| Registration::deserialize(entry).ok()).collect();
    let chosen = match (wanted, &all[..]) {
        (_, []) => {
            return Err(
                "the server offers no login: ask your administrator for other credentials, or to add an issuer with \
                        `hanse issuer add`"
                    .to_owned(),
            );
        }
        (None, [only]) => Some(only),
        _ => all.iter().find(|issuer| Some(&*issuer.url) == wanted.or(former)),
    };
    let urls: Vec<&str> = all.iter().map(|issuer| &*issuer.url).collect();
    chosen.cloned().ok_or_else(|| format!("give --issuer with one of these: {}", urls.join(", ")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::{Region, choose, contexts, server_of};

    #[test]
    fn one_of_several_issuers_must_be_named() {
        let page = |urls: &[&str]| {
            let issuers = urls.iter().map(|url| json!({"url": url, "clientID": "c", "scopes": []}));
            json!({"issuers": Vec::from_iter(issuers)})
        };
        let chosen = |urls: &[&str], wanted, former| choose(&page(urls), wanted, former).map(|issuer| issuer.url);
        assert_eq!(chosen(&["a"], None, Some("gone")).unwrap(), "a");
        assert_eq!(chosen(&["a", "b"], None, Some("b")).unwrap(), "b");
        assert_eq!(chosen(&["a", "b"], Some("a"), Some("b")).unwrap(), "a");
        assert!(chosen(&["a", "b"], None, None).unwrap_err().ends_with("a, b"));
        assert!(chosen(&["a"], Some("b"), None).is_err() && chosen(&[], None, None).unwrap_err().contains("no login"));
    }

    #[test]
    fn the_named_server_is_current_and_other_regions_need_an_authority() {
        let regions = ["eu", "us"].map(|name| Region { name: name.to_owned(), server: format!("https://{name}:1") });
        let shown = |url: &str, authority: Option<&str>| {
            let mut server = server_of(url).unwrap();
            server.cluster["certificate-authority-data"] = authority.into();
            let contexts = contexts(&server, &regions, "p-");
            Vec::from_iter(contexts.iter().map(|context| format!("{}{}", context.name, context.place()))).join(" ")
        };
        assert_eq!(shown("us:1/", Some("QQ==")), "p-us/clusters/root p-eu/clusters/root");
        assert_eq!(shown("https://t:2/clusters/a", Some("QQ==")), "p-t:2/clusters/a p-eu/clusters/a p-us/clusters/a");
        assert_eq!(shown("us:1", None), "p-us/clusters/root");
        for url in ["", "http://eu", "https://ann:hush@eu", "https://eu/api", "eu us"] {
            assert!(server_of(url).is_err(), "{url}");
        }
    }
}
