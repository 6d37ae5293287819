//! Resolves a new workspace's WorkspaceType: computes its inheritance from the type and the parent, and checks that the
//! creator may use that type there.
//!
//! While the home of a type is unreachable, a copy of any age defines the type. Only the grants in it expire
//! (`hanse_api_authz::expired`).

use std::collections::BTreeMap;
use std::sync::Arc;

use hanse_api_kinds::path_reference::PathReference;
use hanse_api_kinds::type_spec::{TypeLimit, TypeSpec};
use hanse_base::id::ClusterId;
use hanse_schema::metadata;
use hanse_store::state::{ROOT, State};
use serde_json::{Value, json};

use hanse_api_authz::decision::Rights;
use hanse_api_authz::expired::LastKnown;
use hanse_api_authz::policies::Freshness;
use hanse_api_authz::rule::{Action, TENANCY};
use hanse_api_export::defaults::DefaultExport;
use hanse_api_export::offer::provider;
use hanse_api_export::system;
use hanse_api_http::federation::locate::root;
use hanse_api_http::lifecycle::{INITIALIZING, Stage};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::reference::as_pinned;
use hanse_api_kinds::workspace_type::{EXTENDED_MAX, type_of};
use hanse_api_publication::excerpt::REQUIRED_GROUPS;
use hanse_api_verbs::call::Call;

use crate::spec::WorkspaceSpec;

/// A WorkspaceType and its location.
#[derive(Debug, Clone)]
pub(super) struct Type {
    pub(super) cluster: ClusterId,
    pub(super) path: String,
    name: String,
    pub(super) spec: Arc<TypeSpec>,
}

impl Type {
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    fn qualified(&self) -> String {
        format!("{}:{}", self.path, self.name())
    }

    fn is(&self, other: &Self) -> bool {
        self.cluster == other.cluster && self.name() == other.name()
    }
}

/// The settings that a new workspace inherits.
#[derive(Debug)]
pub(super) struct Inheritance {
    pub(super) own: Type,
    /// Its type, and all types that this extends.
    all: Vec<Type>,
    pub(super) required_groups: Option<String>,
    pub(super) exports: Vec<DefaultExport>,
}

impl Inheritance {
    /// Its initializers or terminators. Omits the initializer `root:universal`, whose work the creating commit does.
    pub(super) fn controllers(&self, stage: &Stage) -> Vec<String> {
        let asking = self.all.iter().filter(|one| one.spec.stages.contains(&stage));
        let names = asking.map(|one| format!("{}:{}", one.cluster, one.name()));
        names.filter(|name| *stage != INITIALIZING || name != "root:universal").collect()
    }
}

/// Resolves and checks the type of a new child of `parent`. Asks the reachable homes of the types for their changes, so
/// that an acknowledged change counts. Reads the tree again after a rejection.
///
/// # Errors
/// 403, which does not distinguish a missing type from a forbidden one; 503 if a grant has expired with its
/// copy, or if an unreachable region may have the missing type.
pub(super) async fn resolve(call: &Call<'_>, parent: &ClusterId, object: &Value) -> Result<Inheritance, ApiError> {
    let name = metadata::name(object);
    let of_type = WorkspaceSpec::of(object).of_type;
    let desired = of_type.as_ref();
    match Resolver::new(call, name, call.home.read_local()).checked(parent, desired).await {
        Err(ApiError::Forbidden(..)) => {
            Resolver::new(call, name, call.home.read_linearizable().await?).checked(parent, desired).await
        }
        resolved => resolved,
    }
}

/// Resolves a type of `root`, for a workspace that the system creates.
pub(super) async fn built_in(call: &Call<'_>, name: &str) -> Result<Inheritance, ApiError> {
    let mut resolver = Resolver::new(call, "~", call.home.read_local());
    let own = resolver.find(&root(), &PathReference { path: String::new(), name: name.to_owned() }).await?;
    Ok(Inheritance { all: resolver.extended(&own).await?, own, required_groups: None, exports: Vec::new() })
}

struct Resolver<'a> {
    call: &'a Call<'a>,
    /// The workspace's name.
    name: &'a str,
    state: Arc<State>,
    policies: BTreeMap<ClusterId, LastKnown>,
}

impl<'a> Resolver<'a> {
    fn new(call: &'a Call<'a>, name: &'a str, state: Arc<State>) -> Self {
        Self { call, name, state, policies: BTreeMap::new() }
    }

    async fn checked(mut self, parent: &ClusterId, desired: Option<&PathReference>) -> Result<Inheritance, ApiError> {
        let (cluster, name) = type_of(&self.state, parent).unwrap_or_else(|| (root(), "universal".to_owned()));
        let Some(of_parent) = self.at(&cluster, &name).await? else {
            self.known(&cluster).await?.current()?;
            return Err(self.forbidden(format!("parent type cannot be resolved: {cluster}:{name} does not exist")));
        };
        let desired = desired.unwrap_or(&of_parent.spec.default_child);
        let own = self.find(parent, desired).await?;
        self.may_use(&own).await?;
        let (all, parents) = (self.extended(&own).await?, self.extended(&of_parent).await?);
        let mut exports = Vec::new();
        for one in &all {
            self.may_use(one).await?;
            exports.extend(self.may_bind(one).await?);
        }
        self.within_limits(&own, all.iter().map(|one| &one.spec.parents), "parent", &of_parent, &parents)?;
        self.within_limits(&of_parent, parents.iter().map(|one| &one.spec.children), "child", &own, &all)?;
        let policy = self.known(parent).await?.current()?;
        let required_groups = metadata::annotation(policy.description(), REQUIRED_GROUPS).map(str::to_owned);
        Ok(Inheritance { own, all, required_groups, exports })
    }

    async fn known(&mut self, cluster: &ClusterId) -> Result<LastKnown, ApiError> {
        if let Some(known) = self.policies.get(cluster) {
            return Ok(known.clone());
        }
        let known =
            Box::pin(self.call.services.policies.last_known(cluster, self.call.user, Freshness::Newest)).await?;
        self.policies.insert(cluster.clone(), known.clone());
        Ok(known)
    }

    async fn at(&mut self, cluster: &ClusterId, name: &str) -> Result<Option<Type>, ApiError> {
        let policy = self.known(cluster).await?.definitions();
        let spec = policy.workspace_type(name).map(|object| Arc::new(TypeSpec::of(&as_pinned(&self.state, object))));
        let path = || self.state.tree().path_or_id(cluster);
        Ok(spec.map(|spec| Type { cluster: cluster.clone(), path: path(), name: name.to_owned(), spec }))
    }

    /// Resolves a type reference. Without a path, it means the nearest type of that name in `from` or its ancestors.
    async fn find(&mut self, from: &ClusterId, reference: &PathReference) -> Result<Type, ApiError> {
        let (path, name) = (&*reference.path, &*reference.name);
        let mut next = if path.is_empty() { Some(from.clone()) } else { self.state.resolve(path) };
        let mut expired = None;
        while let Some(cluster) = next {
            if let Some(found) = self.at(&cluster, name).await? {
                return Ok(found);
            }
            if let Err(why) = self.known(&cluster).await?.current() {
                expired = Some(why);
            }
            let above = self.state.tree().get(&cluster).and_then(|node| node.parent.clone());
            next = (path.is_empty() && cluster.as_str() != ROOT).then(|| above.unwrap_or_else(root));
        }
        // The type may be newer than the copy. A 403 would also tell it apart from one whose grants have expired.
        if let Some(why) = expired {
            return Err(why);
        }
        let path = if path.is_empty() { ROOT } else { path };
        Err(match self.unusable(&format!("{path}:{name}")) {
            // kcp's message hides from tenants which types exist. Administrators get a clearer one.
            ApiError::Forbidden(_, why, _) if self.call.user.is_administrator() => self.forbidden(format!(
                "there is no type {name}; `kubectl get workspacetypes` in {path} lists them ({why})"
            )),
            hidden => hidden,
        })
    }

    /// The type and all that it extends, each once, bases first.
    async fn extended(&mut self, start: &Type) -> Result<Vec<Type>, ApiError> {
        let (mut done, mut open): (Vec<Type>, _) = (Vec::new(), vec![(start.clone(), 0)]);
        while let Some((current, index)) = open.pop() {
            let Some(reference) = current.spec.bases.get(index) else {
                done.push(current);
                continue;
            };
            self.expect_not_deleted(&current, reference)?;
            let base = self.find(&current.cluster, reference).await?;
            open.push((current, index + 1));
            if open.iter().any(|(one, _)| one.is(&base)) {
                return Err(
                    self.forbidden(format!("circular dependency detected in workspace type {}", base.qualified()))
                );
            }
            if done.len() + open.len() > EXTENDED_MAX {
                return Err(self.forbidden(format!(
                    "workspace type {} extends more than {EXTENDED_MAX} types",
                    start.qualified()
                )));
            }
            if !done.iter().any(|one| one.is(&base)) {
                open.push((base, 0));
            }
        }
        Ok(done)
    }

    async fn may(&mut self, cluster: &ClusterId, action: &Action<'_>) -> Result<bool, ApiError> {
        if self.call.user.is_administrator() {
            return Ok(true);
        }
        let policy = self.known(cluster).await?.deciding(action)?;
        Ok(Rights::of(self.call.user, &policy).grant(action))
    }

    async fn may_use(&mut self, one: &Type) -> Result<(), ApiError> {
        let may = self.may(&one.cluster, &Action::new("use", TENANCY, "workspacetypes", one.name())).await?;
        if may { Ok(()) } else { Err(self.unusable(&one.qualified())) }
    }

    /// The default exports of a type, except the system's. Checks that the user may bind each.
    async fn may_bind(&mut self, one: &Type) -> Result<Vec<DefaultExport>, ApiError> {
        let mut exports = Vec::new();
        for reference in &one.spec.default_bindings {
            let name = &*reference.name;
            self.expect_not_deleted(one, reference)?;
            match provider(&self.state, &one.cluster, reference) {
                Some(cluster) if self.may(&cluster, &Action::bind(name)).await? => {
                    exports.extend(
                        (!system::is_export(&cluster, name)).then(|| DefaultExport { cluster, name: name.to_owned() }),
                    );
                }
                _ => {
                    let why = "no permission to bind one or more of the default API bindings";
                    return Err(self.forbidden(format!("unable to create workspace {}: {why}", json!(self.name))));
                }
            }
        }
        Ok(exports)
    }

    /// Rejects a reference to a deleted workspace. It does not transfer to a new workspace with the same path.
    fn expect_not_deleted(&self, of: &Type, reference: &PathReference) -> Result<(), ApiError> {
        let id = ClusterId::new(&reference.path).ok();
        let Some(node) = id.and_then(|id| self.state.tree().get(&id)).filter(|node| node.row.deleted) else {
            return Ok(());
        };
        Err(self.forbidden(format!(
            "workspace type {} refers to the workspace {}, which is deleted: to choose the one that has its path now, remove that entry from the type, and add it again",
            of.qualified(),
            node.name
        )))
    }

    /// Checks that each limit of one side names the other side's type, or a type that it extends.
    fn within_limits<'l>(
        &self,
        own: &Type,
        limits: impl Iterator<Item = &'l TypeLimit>,
        role: &str,
        other: &Type,
        others: &[Type],
    ) -> Result<(), ApiError> {
        for limit in limits {
            if limit.none {
                return Err(
                    self.forbidden(format!("workspace type {} cannot have any {role} workspace", own.qualified()))
                );
            }
            let allowed = &limit.types;
            let is_met = |reference: &PathReference| {
                let cluster = self.state.resolve(&reference.path);
                others.iter().any(|one| cluster.as_ref() == Some(&one.cluster) && reference.name == one.name)
            };
            if !allowed.is_empty() && !allowed.iter().any(is_met) {
                let allowed: Vec<_> = allowed.iter().map(PathReference::to_string).collect();
                return Err(self.forbidden(format!(
                    "workspace type {} only allows [{}] {role} workspaces, but {role} type {} only implements [{}]",
                    own.qualified(),
                    allowed.join(" "),
                    other.qualified(),
                    others.iter().map(Type::qualified).collect::<Vec<_>>().join(" ")
                )));
            }
        }
        Ok(())
    }

    fn unusable(&self, qualified: &str) -> ApiError {
        self.forbidden(format!(
            "unable to use workspace type {qualified}: missing verb='use' permission on workspacetype"
        ))
    }

    fn forbidden(&self, why: String) -> ApiError {
        ApiError::forbidden(self.call.subject(self.name), why)
    }
}
