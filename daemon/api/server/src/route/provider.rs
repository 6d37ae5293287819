//! The virtual workspace of an export: a provider's access to one consumer, or to all consumers in this region.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use hanse_base::id::ClusterId;
use hanse_schema::export::{BINDINGS, GROUP, shown_name, storage_name};
use hanse_schema::kind::Kind;
use hanse_schema::kinds::{KINDS, by_plural};
use hanse_schema::selector::label::Selector;
use hanse_schema::value::items;
use hanse_store::key::Key;
use hanse_store::state::State;
use hanse_store::workspace::WORKSPACES;
use serde_json::Value;

use crate::route::authenticated_request::AuthenticatedRequest;
use crate::route::inactive;
use hanse_api_authn::user::User;
use hanse_api_authz::decision::{DENIED, Rights};
use hanse_api_authz::impersonation;
use hanse_api_authz::rule::Action;
use hanse_api_context::services::Services;
use hanse_api_export::delivery::agent::AgentAccess;
use hanse_api_export::offer::{Offer, Resource};
use hanse_api_export::{cache, claims, crd, maximum};
use hanse_api_http::federation::locate::ClusterLocation;
use hanse_api_http::federation::{ForwardedRequest, Purpose, envelope};
use hanse_api_http::request::{ExportName, RequestKind, ResourcePath, Verb};
use hanse_api_http::status::{ApiError, Subject, qualified};
use hanse_api_kinds::binding::{Binding, Claim, EXPORT_LABEL, Reach, crd_by_identity, crd_key, hashed};
use hanse_api_kinds::catalogue::Catalogue;
use hanse_api_kinds::crds::ServedKind;
use hanse_api_kinds::outline::Schemas;
use hanse_api_kinds::permission_claim::claimable;
use hanse_api_publication::excerpt;
use hanse_delivery::order::USED;

/// The limit for another region's list of one consumer's bindings of one export.
const BINDINGS_BYTES_MAX: usize = 4 << 20;

/// The documents or the resource that a provider's request is served from.
pub(crate) enum ProviderTarget {
    Documents(Arc<Catalogue>, Schemas),
    Resource(ServedKind, Box<Claim>),
}

/// A user who has the request's verb on `apiexports/content`, or the agent of a cluster that the export names.
pub(super) struct Provider {
    export: ExportName,
    /// In the virtual workspace of a cached resource: its endpoint slice. No other resource is served there.
    slice: Option<String>,
    user: Arc<User>,
    /// Whether the user's PUT or server-side apply may create objects.
    creates: bool,
    agent: Option<AgentAccess>,
}

impl Provider {
    /// Authorizes the provider. Impersonation is checked in the export's workspace.
    pub(super) async fn of(
        services: &Services,
        authenticated: &AuthenticatedRequest<'_>,
        desired: Option<&User>,
    ) -> Result<Self, ApiError> {
        let (cluster, name) = authenticated.request.export.as_ref().ok_or(ApiError::NoSuchPath)?;
        let (asked, sender) = (Action::of(&authenticated.request), &authenticated.user);
        let slice = Some(name.clone()).filter(|_| authenticated.request.is_for_cache);
        let name = &match &slice {
            None => name.clone(),
            Some(_) if !matches!(asked.verb, "get" | "list" | "watch") => {
                return Err(asked.refused(&sender.name, &format!("{DENIED}: a cached resource is read-only")));
            }
            // Without a slice, a stranger gets the same refusal as with one.
            Some(slice) => {
                let state = services.federation.local().read_linearizable().await?;
                cache::source::export_of_slice(&state, cluster, slice).unwrap_or_default()
            }
        };
        let export = (cluster.clone(), name.clone());
        let (state, credentials) = (services.federation.local().read_local(), &authenticated.credentials);
        let agent = AgentAccess::of(services, &state, (cluster, name), sender, credentials);
        if agent.is_some() && desired.is_none() && slice.is_none() {
            return Ok(Self { export, slice, user: Arc::clone(sender), creates: true, agent });
        }
        let content = |verb| Action { subresource: "content", ..Action::new(verb, GROUP, "apiexports", name) };
        let decide = |rights: &Rights<'_>| {
            let user = desired.map_or_else(
                || Ok(Arc::clone(sender)),
                |desired| impersonation::assume(rights, desired).map(Arc::new),
            )?;
            let [may, creates] =
                [asked.verb, "create"].map(|verb| Rights::of(&user, rights.policy).grant(&content(verb)));
            match may {
                true => rights.expect_active(&asked).map(|()| Self {
                    export: export.clone(),
                    slice: slice.clone(),
                    user,
                    creates,
                    agent: None,
                }),
                false => Err(asked.refused(
                    &user.name,
                    &format!("{DENIED}: it takes this verb on apiexports/content beside the export"),
                )),
            }
        };
        services.policies.decide_nearby(cluster, sender, decide).await
    }

    /// Resolves the request on a linearizable read, so that a withdrawn claim grants nothing.
    pub(super) async fn open(
        &self,
        services: &Services,
        authenticated: &mut AuthenticatedRequest<'_>,
        consumer: Option<&ClusterId>,
    ) -> Result<ProviderTarget, ApiError> {
        self.open_with(services, authenticated, consumer, None).await
    }

    /// Like [`Provider::open`], for a consumer whose home is another region. Only the region of a child writes its
    /// Workspace, so that region reads the consumer's bindings as the provider does.
    pub(super) async fn open_remote(
        &self,
        services: &Services,
        authenticated: &mut AuthenticatedRequest<'_>,
        consumer: &ClusterLocation,
    ) -> Result<ProviderTarget, ApiError> {
        let (service, label) =
            (authenticated.request.service(), hashed(&format!("{}:{}", self.export.0, self.export.1)));
        let path = format!("{service}/clusters/{}/apis/{GROUP}/v1alpha2/apibindings", consumer.cluster);
        let request = ForwardedRequest {
            method: "GET".to_owned(),
            target: format!("{path}?labelSelector={EXPORT_LABEL}%3D{label}"),
            headers: envelope::impersonation(&authenticated.headers).collect(),
            body: Bytes::new(),
            credentials: authenticated.credentials.clone(),
            purpose: Purpose::Plain,
        };
        let response = services.federation.forward(&consumer.group, request).await?;
        if response.status == 403 {
            let why = "it takes a binding of the export there, and the verb list on apiexports/content";
            return Err(Action::of(&authenticated.request).refused(&self.user.name, &format!("{DENIED}: {why}")));
        }
        let list: Value = response.json(BINDINGS_BYTES_MAX).await.ok_or_else(|| {
            ApiError::Unavailable(format!("region {} does not send the claims, please try again", consumer.group))
        })?;
        let bindings: Vec<Binding> = items(&list["items"]).iter().map(Binding::of).collect();
        self.open_with(services, authenticated, Some(&consumer.cluster), Some(&bindings)).await
    }

    async fn open_with(
        &self,
        services: &Services,
        authenticated: &mut AuthenticatedRequest<'_>,
        consumer: Option<&ClusterId>,
        fetched: Option<&[Binding]>,
    ) -> Result<ProviderTarget, ApiError> {
        let (home, (cluster, name)) = (services.federation.local(), &self.export);
        authenticated.user = Arc::clone(&self.user);
        let mut state = home.read_linearizable().await?;
        if !Offer::find(services, &state, cluster, name)
            .is_some_and(|offer| offer.resources().all(|resource| state.get(&resource.key).is_some()))
        {
            crd::catch_up(services, &self.user, cluster, name).await?;
            state = home.read_linearizable().await?;
        }
        let offer = Offer::find(services, &state, cluster, name)
            .filter(|_| !inactive::is_emptied(&state, cluster))
            .ok_or_else(|| ApiError::NotFound(Subject::new(GROUP, "apiexports", name)))?;
        let (action, id) = (Action::of(&authenticated.request), offer.id());
        let refused = |why: &str| action.refused(&self.user.name, &format!("{DENIED}: {why}"));
        let all = consumer.map(|consumer| services.crds.bindings(&state, consumer));
        let bindings: Vec<&Binding> = match fetched {
            Some(fetched) => fetched.iter().filter(|binding| binding.export == id).collect(),
            None => all.iter().flat_map(|all| all.of_export(&id)).collect(),
        };
        if consumer.is_some() && bindings.is_empty() {
            return Err(refused("the workspace does not bind the export"));
        }
        let (slice, agent) = (self.slice.as_deref(), self.agent.as_ref());
        let is_open = |agent: &AgentAccess| bindings.iter().any(|binding| agent.serves(binding, action.resource));
        if consumer.is_some() && !agent.is_none_or(is_open) {
            return Err(refused("the workspace has chosen another cluster"));
        }
        let scope = Scope { services, state: &state, offer: &offer, consumer, bindings, slice, agent };
        let path = match &authenticated.request.kind {
            RequestKind::Resource(path) => path,
            RequestKind::Discovery(_) | RequestKind::OpenApi(_) => {
                return scope.catalogue().map(|(catalogue, schemas)| ProviderTarget::Documents(catalogue, schemas));
            }
            _ => return Err(ApiError::NoSuchPath),
        };
        if consumer.is_none() && !matches!(path.verb, Verb::List | Verb::Watch) {
            return Err(ApiError::MethodNotAllowed(
                Subject::new(action.group, action.resource, action.name),
                action.verb.to_owned(),
            ));
        }
        let Some((found, mut claim, requirement)) = scope.resource(path) else {
            // As in kcp, the other provider's policy decides before the version is looked up.
            if let Some(crd) = scope.of_other_export(path) {
                maximum::check(services, &crd, &self.user, cluster.as_str(), &action).await?;
            }
            authenticated.warnings.add(scope.unclaimed(path).as_slice());
            return Err(ApiError::NoSuchPath);
        };
        if !claim.allows(action.verb) || !matches!(action.subresource, "" | "status" | "scale") {
            return Err(refused("the export does not claim this, or the workspace has not accepted it"));
        }
        if let Some(crd) = found.crd.as_ref().filter(|key| key.name() != id) {
            maximum::check(services, crd, &self.user, cluster.as_str(), &action).await?;
        }
        if !self.creates {
            claim.verbs = vec![action.verb.to_owned()];
        }
        claim.is_of_agent = agent.is_some();
        requirement.iter().for_each(|requirement| authenticated.request.query.require_label(requirement));
        Ok(ProviderTarget::Resource(found, Box::new(claim)))
    }
}

/// One export in one consumer, or in all.
struct Scope<'a> {
    services: &'a Services,
    state: &'a State,
    offer: &'a Offer,
    consumer: Option<&'a ClusterId>,
    /// The consumer's bindings of the export.
    bindings: Vec<&'a Binding>,
    /// As [`Provider::slice`].
    slice: Option<&'a str>,
    agent: Option<&'a AgentAccess>,
}

impl Scope<'_> {
    /// The kind at a path, the provider's access to it, and the label selector for collection requests.
    fn resource(&self, path: &ResourcePath) -> Option<(ServedKind, Claim, Option<String>)> {
        let (resource, id) = ((&*path.group, &*path.resource), self.offer.id());
        if self.slice.is_some() && !self.of_slice().any(|own| (own.group, own.plural) == resource) {
            return None;
        }
        let built_in = || by_plural(&path.group, &path.version, &path.resource).map(ServedKind::built_in);
        if resource == (GROUP, "apibindings") {
            let (claim, requirement) = self.on_bindings(path)?;
            return Some((built_in()?, claim, requirement));
        }
        if let Some(claim) = self.agent.filter(|_| qualified(resource.0, resource.1) == WORKSPACES) {
            let claim = claim.on_workspaces().filter(|_| self.consumer.is_some())?;
            return Some((built_in()?, self.on_workspaces(path, claim), None));
        }
        if resource == ("authorization.k8s.io", "selfsubjectaccessreviews") {
            return Some((built_in()?, Claim { export: id, ..with(&["create"]) }, None));
        }
        let bound =
            self.bindings.iter().find_map(|binding| crd_key(binding.storage(&qualified(resource.0, resource.1))?, &id));
        let verbs: &[&str] = if bound.is_some() || self.consumer.is_none() { &["*"] } else { &[] };
        if let Some(key) =
            bound.or_else(|| Some(self.offer.resources().find(|own| (own.group, own.plural) == resource)?.key))
        {
            return Some((self.services.crds.at(self.state, &key, &path.version)?, with(verbs), None));
        }
        if let Some(claim) = self.to_report_use(path) {
            return Some((built_in()?, claim, None));
        }
        let Some((storage, claim, requirement)) = self.claim(path) else {
            let name = qualified(resource.0, resource.1);
            let key = self.former().into_iter().find(|key| shown_name(key.namespace()) == name)?;
            return Some((self.services.crds.at(self.state, &key, &path.version)?, with(verbs), None));
        };
        if storage == WORKSPACES {
            return Some((built_in()?, self.on_workspaces(path, claim), None));
        }
        let found = if storage.ends_with(':') {
            self.services.crds.at(self.state, &self.claimed(resource, &storage)?, &path.version)
        } else {
            built_in()
        };
        Some((found.filter(|found| !found.kind.is_cached())?, claim, requirement))
    }

    /// An agent writes the use of each quota that it may read. A claim to patch quotas would let it raise them, too, so a
    /// workspace's admin could not accept that.
    fn to_report_use(&self, path: &ResourcePath) -> Option<Claim> {
        let is_quota = (&*path.group, &*path.resource) == ("", "resourcequotas");
        self.agent.filter(|_| is_quota && path.verb == Verb::Patch)?;
        let storage = self.offer.claim_on((&path.group, &path.resource))?.storage()?;
        let reading = self.accepted(&storage).find(|claim| claim.allows("get") && !claim.allows("patch"))?;
        Some(Claim { verbs: vec!["patch".to_owned()], only_annotation: Some(USED), ..reading.clone() })
    }

    /// The bound CRD at a path, if the export claims that resource of another export.
    fn of_other_export(&self, path: &ResourcePath) -> Option<Key> {
        let resource = (&*path.group, &*path.resource);
        let start = self.offer.claim_on(resource)?.storage().filter(|storage| storage.ends_with(':'))?;
        self.claimed(resource, &start).filter(|key| self.slice.is_none() && key.name() != self.offer.id())
    }

    /// The resources that come from the request's slice.
    fn of_slice(&self) -> impl Iterator<Item = Resource<'_>> {
        self.offer.resources().filter(|resource| resource.cache.is_some_and(|cache| Some(cache.slice) == self.slice))
    }

    /// The warning for a built-in resource that is missing only because the export does not claim it.
    fn unclaimed(&self, path: &ResourcePath) -> Option<String> {
        let resource = (&*path.group, &*path.resource);
        let is_unclaimed = claimable(resource).is_some() && self.offer.claim_on(resource).is_none();
        let name = qualified(resource.0, resource.1);
        (is_unclaimed && self.slice.is_none())
            .then(|| format!("the export does not claim {name}: add it to `hanse api publish --claim`"))
    }

    /// The export's claim on the resource at a path: its storage name, the access that it grants, and the label
    /// selector for collection requests.
    fn claim(&self, path: &ResourcePath) -> Option<(String, Claim, Option<String>)> {
        let (resource, id) = ((&*path.group, &*path.resource), self.offer.id());
        let asked = self.offer.claim_on(resource)?;
        let (storage, verb) = (asked.storage()?, path.verb.as_str());
        let asked = Claim { verbs: asked.verbs().map(str::to_owned).collect(), ..Claim::default() };
        let mut requirement = claims::requirement(&id, verb);
        let claim = match self.consumer {
            Some(_) => self
                .accepted(&storage)
                .find(|claim| claim.allows(verb) && asked.allows(verb))
                .cloned()
                .unwrap_or_default(),
            None => asked,
        };
        // Labels lag a moment behind the consumer's decision. Only a watch needs them here, to end when the claim does.
        if self.consumer.is_some() && claim.places.is_empty() && path.verb != Verb::Watch {
            requirement = claim.selector.to_string();
        }
        Some((storage, claim, Some(requirement).filter(|requirement| !requirement.is_empty())))
    }

    /// A provider may read the bindings of its own export without a claim. A claim adds other bindings, and write
    /// access. An agent may patch them; the write path keeps only its own annotations of the patch.
    fn on_bindings(&self, path: &ResourcePath) -> Option<(Claim, Option<String>)> {
        let reading = |selector: &str| {
            Some(Claim { selector: Selector::parse(selector).ok()?, ..with(&["get", "list", "watch"]) })
        };
        let own = format!("{EXPORT_LABEL}={}", hashed(&self.offer.id()));
        if self.agent.is_some() && path.verb == Verb::Patch {
            return Some((Claim { verbs: vec!["patch".to_owned()], ..reading(&own)? }, None));
        }
        let claimed = match self.claim(path).filter(|(_, claim, _)| claim.allows(path.verb.as_str())) {
            None => return Some((reading(&own)?, Some(own))),
            Some((_, claim, requirement)) if !path.verb.reads() => return Some((claim, requirement)),
            Some((_, claim, _)) if self.consumer.is_some() && path.verb != Verb::Watch => claim,
            Some((.., requirement)) => reading(&requirement?)?,
        };
        let reach = Reach::AnyOf(vec![reading(&own)?, claimed]);
        Some((Claim { reach: Some(Arc::new(reach)), ..with(&["get", "list", "watch"]) }, None))
    }

    /// Workspaces are rows of the tree that other regions own, so they have no claim labels. The request selects them by
    /// the accepted claims themselves.
    fn on_workspaces(&self, path: &ResourcePath, claim: Claim) -> Claim {
        // A GET of `~` creates a home workspace.
        if path.name.as_deref() == Some("~") {
            return Claim::default();
        }
        let (id, verb) = (self.offer.id(), path.verb.as_str());
        let reach = match self.consumer {
            Some(_) => Reach::AnyOf(vec![claim.clone()]),
            None => {
                let (label, all, mut by_consumer) = (hashed(&id), excerpt::scope(BINDINGS, None), BTreeMap::new());
                for (key, _) in self.state.list(&all, None).filter(|(_, own)| own.label(EXPORT_LABEL) == Some(&label)) {
                    let bindings = self.services.crds.bindings(self.state, &key.cluster());
                    let mut claims = bindings.of_export(&id).flat_map(|own| &own.claims);
                    let accepted = claims.find(|claim| claim.storage == WORKSPACES && claim.allows(verb));
                    by_consumer.extend(accepted.map(|claim| (key.cluster_str().to_owned(), claim.clone())));
                }
                Reach::ByConsumer(by_consumer)
            }
        };
        Claim { export: id, reach: Some(Arc::new(reach)), read_at: self.state.revision(), ..claim }
    }

    /// For wildcard requests: the bound CRDs of resources that were removed from the export but that a binding still
    /// serves. A claim on such a resource takes precedence.
    fn former(&self) -> Vec<Key> {
        if self.consumer.is_some() {
            return Vec::new();
        }
        let offer = self.offer;
        let end = storage_name(("", ""), offer.identity(), offer.origin.cluster.as_str());
        let offered = offer.resources().map(|resource| (resource.group, resource.plural));
        let present: BTreeSet<String> = offered
            .chain(offer.claims().map(|claim| claim.resource))
            .map(|(group, plural)| qualified(group, plural))
            .collect();
        let is_former = |key: &Key| key.namespace().ends_with(&end) && !present.contains(shown_name(key.namespace()));
        self.services.crds.bound_crds_of(self.state, &offer.id()).into_iter().filter(is_former).collect()
    }

    fn accepted(&self, storage: &str) -> impl Iterator<Item = &Claim> {
        self.bindings.iter().flat_map(|binding| &binding.claims).filter(move |claim| claim.storage == storage)
    }

    /// The bound CRD of another export's resource.
    fn claimed(&self, resource: (&str, &str), start: &str) -> Option<Key> {
        match self.consumer {
            Some(cluster) => {
                self.services.crds.key(self.state, cluster, resource).filter(|key| key.namespace().starts_with(start))
            }
            None => crd_by_identity(self.state, start),
        }
    }

    fn catalogue(&self) -> Result<(Arc<Catalogue>, Schemas), ApiError> {
        if self.slice.is_some() {
            let keys: Vec<Key> = self.of_slice().map(|resource| resource.key).collect();
            return self.services.crds.catalogue_of(self.state, &keys, None, Some(&[]));
        }
        let mut keys: Vec<Key> = match self.consumer {
            Some(_) => self.bindings.iter().flat_map(|binding| binding.crds()).collect(),
            None => self.offer.resources().map(|resource| resource.key).chain(self.former()).collect(),
        };
        let mut built_in = BTreeSet::new();
        for (claim, storage) in self.offer.claims().filter_map(|claim| Some((claim, claim.storage()?))) {
            match storage.ends_with(':') {
                _ if self.consumer.is_some() && self.accepted(&storage).next().is_none() => {}
                true => keys.extend(self.claimed(claim.resource, &storage)),
                false => built_in.extend(claim.resources()),
            }
        }
        built_in.insert((GROUP, "apibindings"));
        let kinds: Vec<Arc<Kind>> =
            KINDS.iter().filter(|kind| built_in.contains(&(&*kind.group, &*kind.plural))).cloned().collect();
        let crds = &self.services.crds;
        let bindings = self.consumer.map(|consumer| crds.bindings(self.state, consumer));
        crds.catalogue_of(self.state, &keys, bindings.as_ref(), Some(&kinds))
    }
}

/// A claim that grants these verbs on all objects.
fn with(verbs: &[&str]) -> Claim {
    Claim { verbs: verbs.iter().copied().map(str::to_owned).collect(), ..Claim::default() }
}
