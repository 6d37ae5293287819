//! Takes a request past the moves of the logical clusters that it depends on: the one that it addresses, that of its
//! export, and the one that decides about its sender.
//!
//! A group has parts of a logical cluster before it arrives and after it has left, and no response may come from those.
//! So a request waits for an arrival before anything is read for it. Its response is void if a home has changed
//! meanwhile and the request has changed nothing; the server then routes it again.

use std::sync::Arc;

use hanse_base::id::{ClusterId, Epoch, GroupId};
use hanse_store::format;
use hanse_store::home::Home;
use hanse_store::state::State;
use http::Method;
use tokio::sync::Semaphore;

use crate::route::authorization::{is_for_home, is_question, is_workspace_write};
use crate::route::ledger::Ledger;
use hanse_api_http::body::Response;
use hanse_api_http::federation::locate::look;
use hanse_api_http::federation::moving;
use hanse_api_http::limits::HELD_MAX;
use hanse_api_http::request::{AgentVerb, Request, RequestKind, Target, Verb};
use hanse_api_http::status::ApiError;

/// The knowledge about one round of a request.
#[derive(Default)]
pub(crate) struct Passage {
    /// One for each [`Role`].
    places: [Option<Place>; 3],
    effect: Effect,
}

/// The reason why a request depends on a logical cluster.
#[derive(Clone, Copy)]
enum Role {
    Target,
    Export,
    Sender,
}

/// What a request may change.
#[derive(Default)]
enum Effect {
    #[default]
    Nothing,
    /// Objects. A `deletecollection` without a limit is resumable: another round deletes the rest.
    Writes { ledger: Arc<Ledger>, is_resumable: bool },
    /// Anything in a mounted cluster.
    Tunneled,
}

/// A logical cluster's home when the round began.
struct Place {
    id: ClusterId,
    standing: Standing,
}

enum Standing {
    Here(Epoch),
    Away(Option<GroupId>),
}

impl Place {
    fn of(state: &State, id: ClusterId) -> Self {
        let standing = match state.cluster(&id) {
            Some(cluster) => Standing::Here(cluster.epoch),
            None => Standing::Away(state.home_of(&id).cloned()),
        };
        Self { id, standing }
    }

    fn has_left(&self, state: &State) -> bool {
        matches!(self.standing, Standing::Here(epoch) if moving::has_left(state, &self.id, epoch))
    }

    fn has_changed(&self, state: &State) -> bool {
        let Standing::Away(home) = &self.standing else { return self.has_left(state) };
        moving::has_moved(state, &self.id)
            && (state.home_of(&self.id) != home.as_ref() || state.cluster(&self.id).is_some())
    }
}

impl Passage {
    /// Waits for the logical clusters in the request's path. `from` is the region that has forwarded it.
    ///
    /// # Errors
    /// 503: one of them does not arrive in time.
    pub(crate) async fn enter(
        &mut self,
        home: &Arc<dyn Home>,
        (method, request): (&Method, &Request),
        from: Option<&GroupId>,
    ) -> Result<(), ApiError> {
        if is_about_server(request) {
            return Ok(());
        }
        self.effect = match &request.kind {
            _ if request.is_tunneled() => Effect::Tunneled,
            _ if matches!(*method, Method::GET | Method::HEAD) => Effect::Nothing,
            kind => Effect::Writes {
                ledger: Ledger::new(home),
                is_resumable: matches!(kind, RequestKind::Resource(path) if path.verb == Verb::DeleteCollection)
                    && matches!(request.query.text("limit"), "" | "0"),
            },
        };
        let id = match &request.target {
            Target::Cluster(text) => text.id().or_else(|| Some(look(&home.read_local(), text)?.cluster)),
            Target::Host | Target::Wildcard => None,
        };
        if let Some(id) = id {
            // Other requests are forwarded for the sake of a child's row or of a tunnel.
            let needs_home = is_for_home(request)
                || is_question(request)
                || request.export.is_some() && !is_workspace_write(request)
                || matches!(request.kind, RequestKind::Agent(_, AgentVerb::Register));
            self.note(&**home, Role::Target, id, from.filter(|_| needs_home)).await?;
        }
        match &request.export {
            Some((provider, _)) => self.note(&**home, Role::Export, provider.clone(), None).await,
            None => Ok(()),
        }
    }

    /// Waits for the logical cluster that decides about the sender: that of its service account, or `root` at the host.
    ///
    /// # Errors
    /// As [`Passage::enter`].
    pub(crate) async fn enter_as(
        &mut self,
        home: &dyn Home,
        request: &Request,
        id: &ClusterId,
    ) -> Result<(), ApiError> {
        if is_about_server(request) || self.place(id).is_some() {
            return Ok(());
        }
        self.note(home, Role::Sender, id.clone(), None).await
    }

    async fn note(
        &mut self,
        home: &dyn Home,
        role: Role,
        id: ClusterId,
        from: Option<&GroupId>,
    ) -> Result<(), ApiError> {
        let mut place = Place::of(&home.read_local(), id);
        if matches!(place.standing, Standing::Away(_)) && may_wait(&home.read_local(), &place.id, from) {
            Box::pin(hold(home, &place.id, from)).await?;
            place = Place::of(&home.read_local(), place.id);
        }
        self.places[role as usize] = Some(place);
        Ok(())
    }

    fn place(&self, id: &ClusterId) -> Option<&Place> {
        self.places.iter().flatten().find(|place| place.id == *id)
    }

    /// Checks that the logical cluster in which the request was authorized has not begun to arrive meanwhile.
    ///
    /// # Errors
    /// [`moving::interrupted`].
    pub(crate) fn confirm(&mut self, home: &dyn Home, request: &Request, id: &ClusterId) -> Result<(), ApiError> {
        let place = self.place(id);
        if is_about_server(request) || matches!(place, Some(Place { standing: Standing::Here(_), .. })) {
            return Ok(());
        }
        let state = home.read_local();
        let is_stale = place.map_or_else(|| moving::has_moved(&state, id), |place| place.has_changed(&state));
        if is_stale || moving::is_arriving(&state, id) {
            return Err(moving::interrupted());
        }
        self.places[Role::Target as usize] = Some(Place::of(&state, id.clone()));
        Ok(())
    }

    /// The ledger through which a write commits.
    pub(crate) fn ledger(&self) -> Option<Arc<Ledger>> {
        match &self.effect {
            Effect::Writes { ledger, .. } => Some(Arc::clone(ledger)),
            Effect::Nothing | Effect::Tunneled => None,
        }
    }

    /// Whether the response must be dropped, and the request routed again.
    pub(crate) fn voids(&self, home: &dyn Home, response: &Result<Response, ApiError>) -> bool {
        let is_unchanged = match (response, &self.effect) {
            (Err(failure), _) => return self.voids_failure(home, failure),
            (Ok(_), Effect::Nothing) => true,
            (Ok(_), Effect::Writes { ledger, .. }) => ledger.is_empty(),
            (Ok(_), Effect::Tunneled) => false,
        };
        is_unchanged && self.places.iter().flatten().any(|place| place.has_left(&home.read_local()))
    }

    /// Like [`Passage::voids`], for an error.
    pub(crate) fn voids_failure(&self, home: &dyn Home, failure: &ApiError) -> bool {
        let (code, is_interrupted) = (failure.code(), moving::is_interrupted(failure));
        let (is_unchanged, is_overtaken) = match &self.effect {
            _ if matches!(failure, ApiError::Timeout(_)) => return false,
            Effect::Nothing => (true, false),
            Effect::Tunneled => (matches!(code, 401 | 403) || is_interrupted, false),
            // These two codes can follow a write that another region has committed.
            Effect::Writes { ledger, is_resumable } => (
                ledger.is_empty() || !matches!(code, 500 | 504) && (*is_resumable || !ledger.has_changed()),
                ledger.is_overtaken(),
            ),
        };
        let has_changed = |place: &Place| place.has_changed(&home.read_local());
        is_unchanged && (is_interrupted || is_overtaken || self.places.iter().flatten().any(has_changed))
    }
}

fn is_about_server(request: &Request) -> bool {
    matches!(request.kind, RequestKind::Health(..) | RequestKind::Version | RequestKind::Metrics)
}

fn may_wait(state: &State, id: &ClusterId, from: Option<&GroupId>) -> bool {
    state.format() >= format::WITH_MOVES && (from.is_some() || moving::is_arriving(state, id))
}

/// A request that waits is not authenticated yet, so it takes no permit of those that are.
async fn hold(home: &dyn Home, id: &ClusterId, from: Option<&GroupId>) -> Result<(), ApiError> {
    static HELD: Semaphore = Semaphore::const_new(HELD_MAX);
    let Ok(_permit) = HELD.try_acquire() else {
        return Err(ApiError::Unavailable("too many requests wait for moving workspaces, please try again".to_owned()));
    };
    if from.is_some() {
        // The sender may know more than this replica.
        home.read_linearizable().await?;
    }
    moving::arrival(home, id, from.map(GroupId::as_str)).await
}
