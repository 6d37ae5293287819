//! A blocking client of the Kubernetes API, acting as the kubeconfig's user. Paths are relative to the host:
//! `/clusters/root/apis`.

pub(crate) mod admin;
mod connection;
pub(crate) mod discovery;
mod exchange;
mod failover;
pub(crate) mod web;

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hanse_agent::credentials::Credentials;
use http::{Method, StatusCode};
use kube_client::Client;
use serde_json::Value;

use crate::client::ClientError;
use crate::kubeconfig::regions::Region;
use crate::kubeconfig::{Context, Kubeconfig};
pub(crate) use connection::block_on;
pub(crate) use exchange::{PROGRAM, download};

const JSON: &str = "application/json";

/// Which kubeconfig and context are meant.
#[derive(Debug, Clone, Default, clap::Args)]
pub(crate) struct Kube {
    /// The kubeconfig [default: as kubectl finds it]
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// The context that gives the region, the user and the current workspace [default: the current one]
    #[arg(long, global = true, value_name = "NAME")]
    context: Option<String>,
    /// The region that gets all requests, whether it answers or not.
    #[arg(skip)]
    via: Option<Region>,
    #[arg(skip)]
    session: Arc<Mutex<Session>>,
}

/// State that is loaded once and shared by clones, because a credential plugin may prompt the user each time that it
/// runs.
#[derive(Default)]
struct Session {
    context: Option<Context>,
    /// The context at the region that answers.
    reached: Option<Context>,
    credentials: Option<Credentials>,
    /// Whether the server has answered the last credentials with 401.
    is_refused: bool,
    /// By the server's URL.
    clients: Vec<(String, Client)>,
}

impl std::fmt::Debug for Session {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Session").finish_non_exhaustive()
    }
}

impl Kube {
    /// A client of a context that stands in no file. It forgets the context after a response with 401.
    pub(crate) fn of(context: &Context) -> Self {
        let session = Session { context: Some(context.clone()), reached: Some(context.clone()), ..Session::default() };
        Self { session: Arc::new(Mutex::new(session)), ..Self::default() }
    }

    /// The kubeconfig, which need not exist yet.
    pub(crate) fn kubeconfig_or_empty(&self) -> Result<Kubeconfig, ClientError> {
        Kubeconfig::load_or_empty(self.kubeconfig.as_deref())
    }

    /// Loads the kubeconfig files afresh.
    pub(crate) fn kubeconfig(&self) -> Result<Kubeconfig, ClientError> {
        Kubeconfig::load(self.kubeconfig.as_deref())
    }

    /// The selected context, cached for the session.
    pub(crate) fn context(&self) -> Result<Context, ClientError> {
        let mut session = self.session();
        if let Some(context) = &session.context {
            return Ok(context.clone());
        }
        Ok(session.context.insert(self.kubeconfig()?.context(self.context.as_deref())?).clone())
    }

    /// The selected context at the region that gets the requests: its own, unless only another one answers.
    pub(crate) fn reached(&self) -> Result<Context, ClientError> {
        let own = self.context()?;
        match &self.via {
            Some(region) if region.server == own.server().0 => Ok(own),
            Some(region) => own.at(region),
            None => Ok(self.session().reached.get_or_insert_with(|| failover::choose(&own)).clone()),
        }
    }

    /// A client that keeps to the selected context, also if the kubeconfig gets another current one.
    pub(crate) fn pinned(&self) -> Result<Self, ClientError> {
        Ok(Self { context: Some(self.context()?.name), ..self.clone() })
    }

    /// A client that sends all requests to this region.
    pub(crate) fn via(&self, name: &str) -> Result<Self, ClientError> {
        let mut regions = self.context()?.regions();
        if regions.iter().all(|region| region.name != name) {
            regions = self.regions()?;
        }
        let Some(region) = regions.iter().find(|region| region.name == name) else {
            let names: Vec<&str> = regions.iter().map(|region| &*region.name).collect();
            return Err(ClientError::Refused(format!("there is no region {name}: take one of {}", names.join(", "))));
        };
        Ok(Self { via: Some(region.clone()), ..self.clone() })
    }

    /// A client that sends all requests to the server of the selected or the reached context.
    pub(crate) fn only_at(&self, context: &Context) -> Self {
        let region = Region { name: context.name.clone(), server: context.server().0.to_owned() };
        Self { via: Some(region), ..self.clone() }
    }

    /// Asks for the federation's regions. The path is outside all workspaces, so no mounted cluster can respond.
    pub(crate) fn regions(&self) -> Result<Vec<Region>, ClientError> {
        let old = || ClientError::Refused("the server does not list its regions: upgrade it to Hanse 0.3".to_owned());
        Ok(Region::all(&unless("NotFound", self.get("/access/regions"))?.ok_or_else(old)?["items"]))
    }

    /// GET.
    pub(crate) fn get(&self, path: &str) -> Result<Value, ClientError> {
        self.send(Method::GET, path, &Value::Null)
    }

    /// GET of another media type than plain JSON.
    pub(crate) fn get_as(&self, accept: &str, path: &str) -> Result<Value, ClientError> {
        self.send_as(accept, &Method::GET, path, &Value::Null)
    }

    /// GET from another region's server, with the context's CA bundle and credentials.
    pub(crate) fn get_at(&self, server: &str, path: &str) -> Result<Value, ClientError> {
        let request = exchange::Request { server, method: Method::GET, path, accept: JSON, body: &Value::Null };
        self.request(&self.context()?, &request)
    }

    /// POST.
    pub(crate) fn post(&self, path: &str, body: &Value) -> Result<Value, ClientError> {
        self.send(Method::POST, path, body)
    }

    /// PUT.
    pub(crate) fn put(&self, path: &str, body: &Value) -> Result<Value, ClientError> {
        self.send(Method::PUT, path, body)
    }

    /// PATCH with a JSON merge patch.
    pub(crate) fn merge(&self, path: &str, patch: &Value) -> Result<Value, ClientError> {
        self.send(Method::PATCH, path, patch)
    }

    /// PUT of an object that was read from a collection, or POST of a new one.
    pub(crate) fn store(&self, collection: &str, object: &Value) -> Result<Value, ClientError> {
        if object["metadata"]["resourceVersion"].is_null() {
            return self.post(collection, object);
        }
        let path = format!("{collection}/{}", escaped(object["metadata"]["name"].as_str().unwrap_or_default()));
        self.send(Method::PUT, &path, object)
    }

    /// DELETE. The response is a `Status`, or the object.
    pub(crate) fn delete(&self, path: &str) -> Result<Value, ClientError> {
        self.send(Method::DELETE, path, &Value::Null)
    }

    /// DELETE with `DeleteOptions`.
    pub(crate) fn delete_with(&self, path: &str, options: &Value) -> Result<Value, ClientError> {
        self.send(Method::DELETE, path, options)
    }

    fn send(&self, method: Method, path: &str, body: &Value) -> Result<Value, ClientError> {
        self.send_as(JSON, &method, path, body)
    }

    /// Sends a request to the region that answers. If that region has just stopped, and the request cannot have changed
    /// anything, sends it once to another.
    fn send_as(&self, accept: &str, method: &Method, path: &str, body: &Value) -> Result<Value, ClientError> {
        let send = |to: &Context| {
            let request = exchange::Request { server: to.server().0, method: method.clone(), path, accept, body };
            self.request(to, &request)
        };
        let first = self.reached()?;
        let response = send(&first);
        if matches!(response, Err(ClientError::NoResponse { .. } | ClientError::WriteUnknown { .. })) {
            self.session().reached = None;
        }
        if !matches!(response, Err(ClientError::NoResponse { .. })) {
            return response;
        }
        let next = self.reached()?;
        if next.server() == first.server() { response } else { send(&next) }
    }

    fn request(&self, context: &Context, request: &exchange::Request<'_>) -> Result<Value, ClientError> {
        let response = exchange::send(&self.client(context, request.server)?, request)?;
        if response.status() == StatusCode::UNAUTHORIZED {
            self.forget_credentials();
        }
        exchange::decode(request, &response)
    }

    /// The client of the region that answers, with its server's URL, for a caller that sends requests itself.
    pub(crate) fn upstream(&self) -> Result<(Client, String), ClientError> {
        let context = self.reached()?;
        Ok((self.client(&context, context.server().0)?, context.server().0.to_owned()))
    }

    /// Gives up the connections to a server that has failed. The next request looks for a region that answers.
    pub(crate) fn forget_server(&self, server: &str) {
        let mut session = self.session();
        session.reached.take_if(|reached| reached.server().0 == server);
        session.clients.retain(|(known, _)| known != server);
    }

    /// Resets the session after a 401, so that a long-running command reloads the kubeconfig and gets new credentials.
    pub(crate) fn forget_credentials(&self) {
        *self.session() = Session { is_refused: true, ..Session::default() };
    }

    fn client(&self, context: &Context, server: &str) -> Result<Client, ClientError> {
        let wrong = |why: String| ClientError::Refused(format!("the context {:?} cannot be used: {why}", context.name));
        let config = connection::config(context, server).map_err(wrong)?;
        let mut session = self.session();
        // Like kubectl, sends no credentials without TLS.
        let credentials = match session.credentials.clone().filter(Credentials::is_current) {
            _ if config.cluster_url.scheme_str() == Some("http") => Credentials::default(),
            Some(credentials) => credentials,
            None => {
                session.clients.clear();
                let is_refused = std::mem::take(&mut session.is_refused);
                session.credentials.insert(connection::credentials(context, is_refused).map_err(wrong)?).clone()
            }
        };
        if let Some((_, client)) = session.clients.iter().find(|(known, _)| known == server) {
            return Ok(client.clone());
        }
        let client = connection::client(config, &credentials).map_err(wrong)?;
        session.clients.push((server.to_owned(), client.clone()));
        Ok(client)
    }

    fn session(&self) -> MutexGuard<'_, Session> {
        self.session.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Requests the pages of a list one by one, and ends after an error. `first` is a path with `?limit=`.
pub(crate) fn pages(
    first: String,
    get: impl Fn(&str) -> Result<Value, ClientError>,
) -> impl Iterator<Item = Result<Value, ClientError>> {
    let mut next = Some(first.clone());
    std::iter::from_fn(move || {
        let page = get(&next.take()?);
        let token = page.as_ref().ok().and_then(|page| page["metadata"]["continue"].as_str());
        next = token.filter(|token| !token.is_empty()).map(|token| format!("{first}&continue={}", escaped(token)));
        Some(page)
    })
}

/// Maps a `Status` error with this reason to `None`.
pub(crate) fn unless<T>(wanted: &str, answer: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match answer {
        Err(ClientError::Status { reason, .. }) if reason == wanted => Ok(None),
        answer => answer.map(Some),
    }
}

/// Adds to a refusal by RBAC which role may do it.
pub(crate) fn naming_role(error: ClientError, path: &str) -> ClientError {
    match error {
        ClientError::Status { reason, message } if reason == "Forbidden" && message.ends_with("access denied") => {
            ClientError::Status { reason, message: format!("{message}: a cluster-admin of {path} may do this") }
        }
        error => error,
    }
}

/// Percent-encodes a string as one path segment or one query value.
pub(crate) fn escaped(text: &str) -> String {
    let escape = |byte: u8| {
        if byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte) {
            char::from(byte).into()
        } else {
            format!("%{byte:02X}")
        }
    };
    text.bytes().map(escape).collect::<Vec<String>>().concat()
}
