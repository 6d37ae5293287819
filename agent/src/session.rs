//! The agent's access to one cluster. It follows the files and the plugin that the cluster's context names.
//!
//! While a cluster answers, its entries in the kubeconfig count as they were read: an edit must not lead a working mount
//! to another cluster.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use hanse_tunnel::request_target::RequestTarget;
use http::{Request, Response, StatusCode};
use kube_client::client::Body;
use kube_client::{Client, Error};
use serde_json::{Value, json};

use crate::credentials::Credentials;
use crate::error::explained;
use crate::kubeconfig::{self, text};
use crate::source::Source;
use crate::transport;

pub(crate) struct Session {
    source: Arc<Source>,
    context: String,
    state: Mutex<State>,
}

struct State {
    /// The kubeconfig.
    content: Arc<Value>,
    /// Whether a server without TLS gets no credentials.
    is_anonymous: bool,
    kept: Option<Kept>,
}

/// A client, and what it was built from.
struct Kept {
    cluster: Value,
    credentials: Credentials,
    client: Client,
}

/// The self-contained entries of a context.
struct Entries {
    cluster: Value,
    user: Value,
    namespace: String,
}

impl Session {
    pub(crate) fn new(source: Arc<Source>, context: String) -> Arc<Self> {
        let state = Mutex::new(State { content: source.content(), is_anonymous: false, kept: None });
        Arc::new(Self { source, context, state })
    }

    /// The name of its context; `None` for the cluster that the agent runs in.
    pub(crate) fn context(&self) -> Option<&str> {
        (!self.source.is_pod()).then_some(&self.context)
    }

    /// Reads the context's files again. Returns a client with the agent's own rights, which renews its credentials.
    pub(crate) async fn connect(self: &Arc<Self>) -> Result<Client, String> {
        let (own, namespace) = (Arc::clone(self), self.renew(false).await?.default_namespace().to_owned());
        Ok(Client::new(tower::service_fn(move |request| Box::pin(Arc::clone(&own).send(request))), namespace))
    }

    /// Gives up the idle connections, and takes the kubeconfig as it is now.
    pub(crate) async fn reset(&self) {
        let source = Arc::clone(&self.source);
        drop(tokio::task::spawn_blocking(move || source.reload()).await);
        let content = self.source.content();
        let mut state = self.state();
        state.content = content;
        state.kept = None;
    }

    /// Switches between sending credentials and sending none, as kubectl does without TLS. Returns `false`, and does
    /// nothing, for a server with TLS.
    pub(crate) fn switch_anonymous(&self) -> bool {
        let mut state = self.state();
        let context = kubeconfig::entry(&state.content, "context", &self.context).unwrap_or_default();
        let cluster = kubeconfig::entry(&state.content, "cluster", text(&context["cluster"])).unwrap_or_default();
        let is_plain = !text(&cluster["server"]).to_ascii_lowercase().starts_with("https://");
        state.is_anonymous = is_plain && !state.is_anonymous;
        is_plain
    }

    /// Sends a request. After a 401 the cluster has done nothing, so the request is sent once more with renewed
    /// credentials.
    async fn send(self: Arc<Self>, request: Request<Body>) -> Result<Response<Body>, Error> {
        let unusable = |why: String| Error::Service(why.into());
        let kept =
            self.state().kept.as_ref().filter(|kept| kept.credentials.is_current()).map(|kept| kept.client.clone());
        let client = match kept {
            Some(client) => client,
            None => self.renew(false).await.map_err(unusable)?,
        };
        let (head, body) = request.into_parts();
        let target = RequestTarget::of(&head.uri, &head.extensions);
        let again = body.try_clone().filter(|_| !is_of_workload(target.split().0));
        let again = again.map(|body| Request::from_parts(head.clone(), body));
        let response = client.send(Request::from_parts(head, body)).await?;
        let Some(again) = again.filter(|_| response.status() == StatusCode::UNAUTHORIZED) else { return Ok(response) };
        let client = self.renew(true).await.map_err(unusable)?;
        client.send(again).await
    }

    /// The client for the present files and credentials. The last one stays while a file cannot be used, as in the
    /// middle of a rotation.
    async fn renew(self: &Arc<Self>, is_refused: bool) -> Result<Client, String> {
        self.build(is_refused).await.or_else(|why| {
            let state = self.state();
            let is_usable =
                |kept: &&Kept| !is_refused && (kept.credentials.is_current() || !kept.credentials.is_issued);
            state.kept.as_ref().filter(is_usable).map(|kept| kept.client.clone()).ok_or(why)
        })
    }

    async fn build(self: &Arc<Self>, is_refused: bool) -> Result<Client, String> {
        let own = Arc::clone(self);
        let Entries { cluster, user, namespace } =
            tokio::task::spawn_blocking(move || own.entries()).await.map_err(explained)??;
        let mut config = transport::config(&cluster, &user, text(&cluster["server"]))?;
        config.default_namespace = namespace;
        // A pod reaches its own cluster without the proxy of its environment.
        config.proxy_url.take_if(|_| self.source.is_pod());
        let credentials = Credentials::of(&cluster, &user, &self.source.credentials, is_refused).await?;
        let mut state = self.state();
        let client = match &state.kept {
            Some(kept) if kept.cluster == cluster && kept.credentials.is_same(&credentials) => kept.client.clone(),
            _ => transport::client(config, &credentials)?,
        };
        state.kept = Some(Kept { cluster, credentials, client: client.clone() });
        Ok(client)
    }

    /// Blocks while it reads files.
    fn entries(&self) -> Result<Entries, String> {
        let (content, is_anonymous) = {
            let state = self.state();
            (Arc::clone(&state.content), state.is_anonymous)
        };
        let context = kubeconfig::entry(&content, "context", &self.context).ok_or("its context is gone")?;
        let entry = |kind: &str| kubeconfig::entry(&content, kind, text(&context[kind]));
        let cluster = entry("cluster").filter(|cluster| cluster["server"].is_string());
        let cluster = cluster.ok_or("its context has no cluster with a server")?;
        let mut user = entry("user").filter(|_| !is_anonymous).unwrap_or_else(|| json!({}));
        // The agent impersonates its own users.
        if let Some(fields) = user.as_object_mut() {
            fields.retain(|field, _| field != "as" && !field.starts_with("as-"));
        }
        Ok(Entries {
            cluster: kubeconfig::self_contained_cluster(&self.source.path, cluster).map_err(explained)?,
            user: kubeconfig::self_contained_user(&self.source.path, user).map_err(explained)?,
            namespace: context["namespace"].as_str().unwrap_or("default").to_owned(),
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether a workload responds to this path, so that a 401 does not concern the agent's credentials.
pub(crate) fn is_of_workload(path: &str) -> bool {
    path.split('/').any(|segment| segment == "proxy")
}
