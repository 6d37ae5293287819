//! Builds and wires every component of a daemon, in one place: for `hansed run` (and thereby `hansed up`) and for the
//! simulation.
//!
//! A node is everything between the group's replica and the links on one side, and the API on the other. Sockets, keys,
//! disks and the service manager belong to the process: see [`crate::run`].

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use hanse_api_authn::authenticate::Authenticator;
use hanse_api_egress::HttpsEgress;
use hanse_api_http::federation::Federation;
use hanse_api_http::memory::reserve_call;
use hanse_api_publication::removal::RemovalKeeper;
use hanse_api_server::api::Api;
use hanse_api_server::config::ApiConfig;
use hanse_api_server::health::Check;
use hanse_api_workspace::adoption::Adopter;
use hanse_api_workspace::reports::Reporter;
use hanse_base::clock::Clock;
use hanse_base::random::Random;
use hanse_controllers::controller_metrics::ControllerMetrics;
use hanse_controllers::run::Controllers;
use hanse_controllers::settings::Settings;
use hanse_raft::group::Group;
use hanse_raft::status::DiskCondition;
use hanse_runner::metrics::RunnerMetrics;
use hanse_runner::runner::Runner;
use hanse_store::home::Home;
use hanse_sync::mesh::Incoming;
use hanse_sync::transport::Transport;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::admin::agreement::Agreement;
use crate::admin::backup::Backups;
use crate::admin::files::Files;
use crate::admin::metrics::Sources;
use crate::admin::overview::{Overview, Views};
use crate::admin::remote::Remote;
use crate::admin::restore_workspace::Restorer;
use crate::config::Config;
use crate::keys::credentials::CredentialsState;
use crate::keys::renewal::RenewalState;
use crate::keys::serving::ServingState;
use crate::keys::signer;
use crate::members::format::{self, FormatRaiser};
use crate::members::reconciler::MembershipReconciler;
use crate::members::site_keeper::SiteKeeper;
use crate::peers::directory::Directories;
use crate::peers::federation_impl::FederationImpl;
use crate::peers::fence::Fence;
use crate::peers::forwarding::Forwarding;
use crate::peers::lineage_check::LineageCheck;
use crate::peers::notice_exchange::{Hold, NoticeExchange};
use crate::peers::peer_server::{OpenStreams, PeerServer};
use crate::peers::publications::Publications;
use crate::peers::tombstone_collector::TombstoneCollector;
use crate::peers::tree_exchange::{Contacts, Source, TreePuller};
use crate::process::disk_space::Space;
use crate::process::tasks::SpawnBoxed;
use crate::replica::bootstrap::Bootstrap;
use crate::replica::held_home::HeldHome;
use crate::replica::leadership::watch_leadership;
use crate::replica::lineage;
use crate::replica::notice::{Notice, Trust};

/// The dependencies of a node.
pub(crate) struct Dependencies {
    /// The daemon's configuration.
    pub(crate) config: Arc<Config>,
    /// The time.
    pub(crate) clock: Arc<dyn Clock>,
    /// The time by which tombstones expire. In a simulation it is ahead, because a run is shorter than their life.
    pub(crate) expiry_clock: Arc<dyn Clock>,
    /// Randomness.
    pub(crate) random: Arc<dyn Random>,
    /// The running replica of the region's group.
    pub(crate) group: Group,
    /// The replica's state.
    pub(crate) home: Arc<dyn Home>,
    /// The transport to other daemons.
    pub(crate) links: Arc<dyn Transport>,
    /// Authenticates API clients.
    pub(crate) authenticator: Authenticator,
    /// The CA bundle with which clients verify the API, PEM, if it is to be published in every namespace.
    pub(crate) root_ca: Option<Arc<str>>,
    /// The state of the renewal of this daemon's peer certificate.
    pub(crate) renewal: RenewalState,
    /// The API's serving certificate.
    pub(crate) serving: ServingState,
    /// Credential files that fail to reload.
    pub(crate) credentials: CredentialsState,
    /// Free disk space.
    pub(crate) space: Space,
    /// Checks the notices of other daemons.
    pub(crate) trust: Trust,
    /// The notice in the data directory.
    pub(crate) notice: Option<Notice>,
}

/// The wired components of a daemon. Nothing runs before [`Node::start`].
pub(crate) struct Node {
    pub(crate) config: Arc<Config>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) random: Arc<dyn Random>,
    pub(crate) group: Group,
    pub(crate) home: Arc<dyn Home>,
    pub(crate) forwarding: Forwarding,
    pub(crate) overview: Arc<Overview>,
    pub(crate) api: Arc<Api>,
    /// Backup downloads and workspace restores.
    pub(crate) files: Arc<Files>,
    links: Arc<dyn Transport>,
    expiry_clock: Arc<dyn Clock>,
    hold: Option<Hold>,
    federation: Arc<dyn Federation>,
    contacts: Contacts,
    admitted: OpenStreams,
    root_ca: Option<Arc<str>>,
    controller_metrics: Arc<ControllerMetrics>,
    runner_metrics: Arc<RunnerMetrics>,
}

/// The tasks of a running node.
pub(crate) struct Tasks {
    /// Tasks that create new work. They stop before the group does.
    pub(crate) work: JoinSet<()>,
    /// Tasks that other daemons depend on. They run until the group has stopped.
    pub(crate) peers: JoinSet<()>,
}

/// Shutdown signals: each stops its tasks when it becomes true.
pub(crate) struct Stops {
    /// Stops [`Tasks::work`].
    pub(crate) work: watch::Receiver<bool>,
    /// Stops [`Tasks::peers`].
    pub(crate) peers: watch::Receiver<bool>,
}

impl Node {
    /// Builds all components.
    pub(crate) fn new(dependencies: Dependencies) -> Self {
        let Dependencies { config, clock, random, group, home, links, authenticator, root_ca, .. } = dependencies;
        let fence = fence(&config, &group, home, &links, &clock, dependencies.trust);
        fence.load(dependencies.notice);
        let (home, hold) = held(&fence);
        let forwarding = Forwarding::new(Arc::clone(&links), Arc::clone(&config), fence);
        let (contacts, admitted) = (Contacts::default(), OpenStreams::default());
        let views = Views {
            group: group.clone(),
            home: Arc::clone(&home),
            forwarding: forwarding.clone(),
            contacts: contacts.clone(),
            admitted: admitted.clone(),
            renewal: dependencies.renewal,
            serving: dependencies.serving,
            credentials: dependencies.credentials,
            agreement: Arc::new(Agreement::new(group.clone())),
            space: dependencies.space,
        };
        let egress = Arc::new(HttpsEgress::new(config.egress.clone()).reserving(|bytes| reserve_call(bytes).is_ok()));
        let sources = Sources::new(&views, Arc::clone(&egress), clock.wall_ms());
        let controller_metrics = Arc::clone(&sources.controller_metrics);
        let runner_metrics = Arc::clone(&sources.runner);
        let overview = Arc::new(Overview::new(Arc::clone(&config), views, Arc::clone(&clock), Arc::clone(&random)));
        let federation: Arc<dyn Federation> = Arc::new(FederationImpl::new(
            config.region.clone(),
            Arc::clone(&home),
            forwarding.clone(),
            Arc::clone(&clock),
        ));
        let api_config = ApiConfig {
            commit: hanse_usage::COMMIT,
            url: config.api.url.clone(),
            domain: config.api.domain.clone(),
            workspaces: config.workspaces,
            root_ca: root_ca.as_deref().unwrap_or_default().to_owned(),
            egress,
            authenticator,
            fairness: config.fairness,
            checks: checks(&group, &home, &overview, forwarding.fence()),
        };
        let api = Api::new(api_config, Arc::clone(&federation), Arc::clone(&clock), Arc::clone(&random));
        let files = files(&config, &group, &federation, &api, &clock);
        show(sources, &api, &overview, &files);
        Self {
            config,
            clock,
            random,
            group,
            home,
            forwarding,
            overview,
            api,
            files,
            links,
            expiry_clock: dependencies.expiry_clock,
            hold,
            federation,
            contacts,
            admitted,
            root_ca,
            controller_metrics,
            runner_metrics,
        }
    }

    /// Starts the tasks of every daemon. It always serves other daemons. While it leads, it also bootstraps the group,
    /// pulls the other regions' trees, reconciles the voters with the roster, and runs the controllers.
    pub(crate) fn start(&self, incoming: mpsc::Receiver<Incoming>, stops: &Stops) -> Tasks {
        let (mut work, mut peers) = (JoinSet::new(), JoinSet::new());
        let (leads, led) = watch::channel(false);
        let (config, home) = (Arc::clone(&self.config), Arc::clone(&self.home));
        let server = PeerServer {
            config: Arc::clone(&config),
            group: self.group.clone(),
            home: Arc::clone(&home),
            clock: Arc::clone(&self.clock),
            api: Arc::clone(&self.api),
            source: Arc::new(Source::new(Arc::clone(home.hub()))),
            history: Arc::clone(&self.overview.history),
            questions: Arc::<Overview>::clone(&self.overview),
            fence: Arc::clone(self.forwarding.fence()),
            admitted: self.admitted.clone(),
        };
        peers.spawn_boxed(Arc::new(server).run(incoming, stops.peers.clone()));
        self.start_fence(&mut work, stops.work.clone());
        peers.spawn_boxed(watch_leadership(self.group.clone(), config.daemon, leads, stops.peers.clone()));
        let runner = Runner {
            hub: Arc::clone(home.hub()),
            leadership: led.clone(),
            stop: stops.work.clone(),
            metrics: Arc::clone(&self.runner_metrics),
        };
        self.start_reconcilers(&mut work, &runner);
        let keeper = SiteKeeper {
            config: Arc::clone(&config),
            group: self.group.clone(),
            home: Arc::clone(&home),
            clock: Arc::clone(&self.clock),
        };
        work.spawn_boxed(keeper.run(stops.work.clone()));
        let reconciler =
            MembershipReconciler { config: Arc::clone(&config), group: self.group.clone(), home: Arc::clone(&home) };
        work.spawn_boxed(reconciler.run(led, stops.work.clone()));
        let raiser = FormatRaiser {
            config: Arc::clone(&config),
            home: Arc::clone(&home),
            forwarding: self.forwarding.clone(),
            clock: Arc::clone(&self.clock),
        };
        work.spawn_boxed(raiser.run(runner.clone()));
        let collector = TombstoneCollector {
            group: self.group.clone(),
            home: Arc::clone(&home),
            forwarding: self.forwarding.clone(),
            clock: Arc::clone(&self.expiry_clock),
        };
        work.spawn_boxed(collector.run(stops.work.clone()));
        let puller = TreePuller {
            home,
            forwarding: self.forwarding.clone(),
            clock: Arc::clone(&self.clock),
            random: Arc::clone(&self.random),
            contacts: self.contacts.clone(),
            lineage_check: self.start_lineage_check(&mut work, stops.work.clone()),
            region: config.region.clone(),
            founder: config.founder.clone(),
        };
        work.spawn_boxed(puller.run(runner));
        Tasks { work, peers }
    }

    /// Holds the requests of a new lineage until it is compared with the regions that it reaches.
    fn start_lineage_check(&self, work: &mut JoinSet<()>, mut stop: watch::Receiver<bool>) -> Arc<LineageCheck> {
        let check = Arc::new(LineageCheck {
            home: Arc::clone(&self.home),
            forwarding: self.forwarding.clone(),
            api: Arc::clone(&self.api),
            clock: Arc::clone(&self.clock),
            allowed_format: format::allowed(&self.config),
        });
        if check.must_hold() {
            self.api.hold(true);
            let (check, federation) = (Arc::clone(&check), Arc::clone(&self.federation));
            work.spawn_boxed(async move {
                tokio::select! {
                    _ = stop.wait_for(|stop| *stop) => check.api.hold(false),
                    () = check.release(&*federation) => {}
                }
            });
        }
        check
    }

    /// Spreads and commits notices, and closes the API when the region has a later lineage.
    fn start_fence(&self, work: &mut JoinSet<()>, mut stop: watch::Receiver<bool>) {
        let (fence, api, hold) = (Arc::clone(self.forwarding.fence()), Arc::clone(&self.api), self.hold);
        let exchange = NoticeExchange::new(Arc::clone(&fence), Arc::clone(&self.links));
        if fence.group.successor().is_some() {
            api.retire();
        }
        work.spawn_boxed(async move {
            let retire = async {
                lineage::succeeded(&fence.config, &fence.group).await;
                api.retire();
                fence.report_replacement().await;
            };
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => {}
                _ = async { tokio::join!(exchange.run(hold), fence.reconcile(), retire) } => {}
            }
        });
    }

    /// Starts the leader's work on objects. Each reconciler has a task of its own, so a long step delays no other.
    fn start_reconcilers(&self, work: &mut JoinSet<()>, runner: &Runner) {
        let bootstrap = Arc::new(Bootstrap {
            issuer: self.api.authenticator().issuer().cloned(),
            format_allowed: format::allowed(&self.config),
            config: Arc::clone(&self.config),
            home: Arc::clone(&self.home),
            root_ca: self.root_ca.as_deref().unwrap_or_default().to_owned(),
            clock: Arc::clone(&self.clock),
            random: Arc::clone(&self.random),
        });
        work.spawn_boxed(runner.clone().run(move || bootstrap.reconciler()));
        let settings = Settings {
            root_ca: self.root_ca.clone(),
            service_accounts: true,
            default_roles: Some(hanse_api_authz::defaults::objects),
            signer: signer::of(self.api.authenticator()),
            budgets: self.config.workspaces.budgets,
            controller_metrics: Arc::clone(&self.controller_metrics),
        };
        let (home, clock) = (Arc::clone(&self.home), Arc::clone(&self.clock));
        work.spawn_boxed(
            runner.clone().run(move || Controllers::new(Arc::clone(&home), Arc::clone(&clock), settings.clone())),
        );
        let api = Arc::clone(&self.api);
        work.spawn_boxed(runner.clone().run(move || api.export_reconciler()));
        let api = Arc::clone(&self.api);
        work.spawn_boxed(runner.clone().run(move || api.cache_reconciler()));
        work.spawn_boxed(Arc::clone(&self.api).record_providers(runner.stop.clone()));
        let api = Arc::clone(&self.api);
        work.spawn_boxed(runner.clone().run(move || api.mount_reconciler()));
        let (federation, clock) = (Arc::clone(&self.federation), Arc::clone(&self.clock));
        work.spawn_boxed(runner.clone().run(move || Adopter::new(Arc::clone(&federation), Arc::clone(&clock))));
        let api = Arc::clone(&self.api);
        work.spawn_boxed(runner.clone().run(move || api.move_reconciler()));
        let api = Arc::clone(&self.api);
        work.spawn_boxed(runner.clone().run(move || api.migration_reconciler()));
        let (home, clock, budgets) = (Arc::clone(&self.home), Arc::clone(&self.clock), self.config.workspaces.budgets);
        work.spawn_boxed(runner.clone().run(move || Reporter::new(Arc::clone(&home), Arc::clone(&clock), budgets)));
        let (home, clock) = (Arc::clone(&self.home), Arc::clone(&self.clock));
        work.spawn_boxed(
            runner.clone().run(move || RemovalKeeper { home: Arc::clone(&home), clock: Arc::clone(&clock) }),
        );
        let api = Arc::clone(&self.api);
        work.spawn_boxed(runner.clone().run(move || api.journal_keeper()));
        let api = Arc::clone(&self.api);
        work.spawn_boxed(runner.clone().run(move || api.revoked_name_keeper()));
        let publications = Publications {
            federation: Arc::clone(&self.federation),
            directories: self.forwarding.directories().clone(),
            clock: Arc::clone(&self.clock),
            limits: self.config.workspaces,
        };
        work.spawn_boxed(publications.clone().watch(Arc::clone(self.api.lags()), runner.stop.clone()));
        work.spawn_boxed(publications.follow(runner.clone()));
    }
}

fn fence(
    config: &Arc<Config>,
    group: &Group,
    home: Arc<dyn Home>,
    links: &Arc<dyn Transport>,
    clock: &Arc<dyn Clock>,
    trust: Trust,
) -> Arc<Fence> {
    Arc::new(Fence {
        config: Arc::clone(config),
        group: group.clone(),
        home,
        directories: Directories::new(config),
        links: Arc::clone(links),
        is_removed: AtomicBool::new(false),
        clock: Arc::clone(clock),
        trust,
        is_serving: watch::Sender::new(true),
        restart: watch::Sender::new(None),
    })
}

/// The home that all other components use, and the reason why it holds their requests at first.
fn held(fence: &Fence) -> (Arc<dyn Home>, Option<Hold>) {
    let (home, hold) = (Arc::clone(&fence.home), Hold::of(fence));
    if hold.is_none() {
        return (home, None);
    }
    fence.is_serving.send_replace(false);
    (Arc::new(HeldHome { home, is_serving: fence.is_serving.subscribe() }), hold)
}

/// Connects `/metrics`, `/admin` and `hanse debug` to their sources.
fn show(sources: Sources, api: &Arc<Api>, overview: &Arc<Overview>, files: &Arc<Files>) {
    api.set_admin(Box::new(Remote::new(Arc::<Overview>::clone(overview), files)));
    let sources = Arc::new(sources);
    sources.api.get_or_init(|| Arc::downgrade(api));
    overview.attach(Arc::clone(&sources));
    api.add_metrics(Box::new(move |out| sources.write(out)));
}

/// Builds the handler for backups of the local group and restores into it.
fn files(
    config: &Arc<Config>,
    group: &Group,
    federation: &Arc<dyn Federation>,
    api: &Arc<Api>,
    clock: &Arc<dyn Clock>,
) -> Arc<Files> {
    let home = Arc::clone(federation.local());
    let backups = Backups { config: Arc::clone(config), group: group.clone(), home, clock: Arc::clone(clock) };
    let restorer = Restorer {
        federation: Arc::clone(federation),
        api: Arc::clone(api),
        federation_id: config.federation.clone(),
        url: config.api.url.clone(),
        clock: Arc::clone(clock),
    };
    Arc::new(Files::new(backups, restorer, config.data.join("incoming")))
}

/// The readiness checks: the daemon is a member, its group has a leader and is bootstrapped, its disk responds, and a
/// majority has not outvoted its state.
fn checks(group: &Group, home: &Arc<dyn Home>, overview: &Arc<Overview>, fence: &Fence) -> Vec<Check> {
    let (overview, agreement) = (Arc::clone(overview), Arc::clone(&overview.agreement));
    let belongs = move || overview.removed().map_or(Ok(()), Err);
    let (replica, is_serving) = (group.clone(), fence.is_serving.subscribe());
    let led = move || match (*is_serving.borrow(), replica.is_led()) {
        (true, true) => Ok(()),
        (false, _) => Err("the daemon waits for the others to confirm its region's lineage".to_owned()),
        (true, false) => Err("the group has no leader that can be reached".to_owned()),
    };
    let home = Arc::clone(home);
    let founded = move || match home.read_local().region() {
        Some(_) => Ok(()),
        None => Err("the group has not been founded yet".to_owned()),
    };
    let disk = group.disk();
    let works = move || match *disk.borrow() {
        DiskCondition::Stalled => Err("the disk of the log does not answer".to_owned()),
        DiskCondition::Working | DiskCondition::Full => Ok(()),
    };
    vec![
        Check::new("member", belongs),
        Check::new("leader", led),
        Check::new("founded", founded),
        Check::new("disk", works),
        Check::new("state", move || agreement.agrees()),
    ]
}
