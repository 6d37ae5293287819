//! All clients of a run, and their histories.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde_json::json;
use tokio::sync::watch;

use crate::client::store::{Sent, Told};
use crate::client::watcher::Stretch;
use crate::client::workspaces::Made;
use crate::client::{Seat, budgets, exports, moves, objects, store, watcher, workspaces};
use crate::dice::Dice;
use crate::history::{Did, History, Operation};
use crate::invariants::published::Published;
use crate::invariants::{Broken, linearizable, watch as watched};
use crate::world::{World, group_of, region_name};

/// The clients of each region that write against budgets.
const BUDGET_CLIENTS: usize = 3;

/// The clients' histories, by kind of client.
#[derive(Default)]
pub struct Crowd {
    /// The history of each region's store.
    stores: Vec<History>,
    sent: Vec<Arc<Mutex<Vec<Sent>>>>,
    /// The history of each region's logical cluster.
    objects: Vec<History>,
    stretches: Vec<Arc<Mutex<Vec<Stretch>>>>,
    made: Arc<Mutex<Made>>,
    published: Arc<Mutex<Published>>,
    cached: Arc<Mutex<Published>>,
    verbs: Arc<Mutex<BTreeMap<&'static str, u64>>>,
}

impl Crowd {
    /// Starts the clients that the plan specifies.
    #[must_use]
    pub fn start(world: &World, stop: &watch::Sender<bool>, dice: &mut Dice) -> Self {
        let published = Published { served: vec![Vec::new(); world.plan.regions.len()], ..Published::default() };
        let mut crowd = Self {
            cached: Arc::new(published.clone().into()),
            published: Arc::new(published.into()),
            ..Self::default()
        };
        for _region in &world.plan.regions {
            crowd.stores.push(History::default());
            crowd.sent.push(Arc::default());
            crowd.objects.push(History::default());
            crowd.stretches.push(Arc::default());
        }
        let mut number = 0;
        for region in 0..world.plan.regions.len() {
            crowd.populate(world, region, &mut || {
                number += 1;
                Seat::new(world, region, number, dice.fork("client"), stop.subscribe())
            });
        }
        if world.plan.moves {
            let mut dice = Dice::new(world.plan.seed).fork("clients that move");
            for region in 0..world.plan.regions.len() {
                let permit = Seat::new(world, region, number + 1 + region, dice.fork("client"), stop.subscribe());
                world.client(moves::Client { permit, regions: world.plan.regions.len() }.run());
            }
        }
        crowd.fill_budgets(world, stop, number);
        crowd
    }

    /// Starts only the clients that can run beside a scenario's own.
    #[must_use]
    pub fn beside_scenario(world: &World, stop: &watch::Sender<bool>) -> Self {
        let crowd = Self::default();
        crowd.fill_budgets(world, stop, 0);
        crowd
    }

    /// Starts the clients that write against budgets, if the plan has any. Their numbers are above `number`.
    fn fill_budgets(&self, world: &World, stop: &watch::Sender<bool>, number: usize) {
        if !world.plan.budgets {
            return;
        }
        let (mut dice, regions) = (Dice::new(world.plan.seed).fork("clients with budgets"), world.plan.regions.len());
        for client in 0..regions * BUDGET_CLIENTS {
            let (region, verbs) = (client % regions, Arc::clone(&self.verbs));
            let permit = Seat::new(world, region, number + 1 + regions + client, dice.fork("client"), stop.subscribe());
            world.client(budgets::Client { permit, region, regions, verbs }.run());
        }
    }

    /// The count of each outcome of the writes against budgets, and of the reads of the cached resource.
    #[must_use]
    pub fn verbs(&self) -> BTreeMap<&'static str, u64> {
        let mut verbs = self.verbs.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let reads = self.cached().served.concat().len() as u64;
        verbs.extend((reads > 0).then_some(("read a cached object", reads)));
        verbs
    }

    /// Starts the clients of one region.
    fn populate(&self, world: &World, region: usize, permit: &mut dyn FnMut() -> Seat) {
        let (plan, regions) = (&world.plan, world.plan.regions.len());
        for _client in 0..plan.clients {
            let (history, sent) = (self.stores[region].clone(), Arc::clone(&self.sent[region]));
            world.client(store::Client { permit: permit(), objects: plan.objects, history, sent }.run());
        }
        if plan.writers > 0 {
            world.client(settle(permit(), region, plan.moves));
        }
        for client in 0..plan.writers {
            // Some clients write to a logical cluster of their own region, some to another region's.
            let home = (region + client) % regions;
            let (cluster, history) = (cluster_of(home), self.objects[home].clone());
            world.client(objects::Client { permit: permit(), cluster, objects: plan.objects, history }.run());
        }
        for client in 0..plan.watchers {
            let home = (region + client + 1) % regions;
            let (cluster, seen) = (cluster_of(home), Arc::clone(&self.stretches[home]));
            world.client(watcher::Client { permit: permit(), cluster, seen }.run());
        }
        for _client in 0..plan.movers {
            let made = Arc::clone(&self.made);
            world.client(workspaces::Client { permit: permit(), regions, made }.run());
        }
        let mut client = || exports::Client { permit: permit(), published: Arc::clone(&self.published) };
        if plan.exports {
            world.client(client().consume(region));
        }
        if plan.exports && region == 0 {
            world.client(client().provide());
        }
        let mut client = || exports::Client { permit: permit(), published: Arc::clone(&self.cached) };
        if plan.exports {
            world.client(client().consume_cached(region));
        }
        if plan.exports && region == 0 {
            world.client(client().provide_cached());
        }
    }

    /// The responses that the provider and its consumers received.
    #[must_use]
    pub fn published(&self) -> Published {
        self.published.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// As [`Crowd::published`], for the cached resource.
    #[must_use]
    pub fn cached(&self) -> Published {
        self.cached.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns all operations on objects.
    #[must_use]
    pub fn operations(&self) -> Vec<Operation> {
        self.stores.iter().chain(&self.objects).flat_map(History::operations).collect()
    }

    /// How many writes each store has acknowledged.
    #[must_use]
    pub fn writes(&self) -> Vec<usize> {
        let wrote = |operation: &&Operation| matches!(operation.did, Did::Wrote { .. });
        self.stores.iter().map(|history| history.operations().iter().filter(wrote).count()).collect()
    }

    /// The acknowledged operations on workspaces.
    #[must_use]
    pub fn made(&self) -> Made {
        self.made.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Counts the events that watches delivered.
    #[must_use]
    pub fn watched(&self) -> u64 {
        let count = |seen: &Arc<Mutex<Vec<Stretch>>>| {
            let seen = seen.lock().unwrap_or_else(PoisonError::into_inner);
            seen.iter().map(|stretch| stretch.events.len() as u64).sum::<u64>()
        };
        self.stretches.iter().map(count).sum()
    }

    /// Checks the clients' responses against each other and against the commands that replicas applied.
    ///
    /// # Errors
    /// An invariant is violated.
    pub fn check(&self, world: &World) -> Result<(), Broken> {
        for history in self.stores.iter().chain(&self.objects) {
            let operations = history.operations();
            linearizable::check(&if world.plan.moves { linearizable::without_moves(operations) } else { operations })?;
        }
        for (history, seen) in self.objects.iter().zip(&self.stretches) {
            watched::check(&seen.lock().unwrap_or_else(PoisonError::into_inner), &history.operations())?;
        }
        for (region, sent) in self.sent.iter().enumerate() {
            acknowledged(world, region, &sent.lock().unwrap_or_else(PoisonError::into_inner))?;
        }
        Ok(())
    }
}

/// Checks that acknowledged commands were applied once, commands reported as not done never, and none twice.
fn acknowledged(world: &World, region: usize, sent: &[Sent]) -> Result<(), Broken> {
    let group = group_of(region);
    for Sent { command, told } in sent {
        let places = world.observer.place_of(&group, command);
        let fits = match told {
            Told::Done | Told::Refused => places.len() == 1,
            Told::NotDone => places.is_empty(),
            Told::Unknown => places.len() <= 1,
        };
        if !fits {
            let what = format!("a command of which its sender was told {told:?} was applied at {places:?}");
            return Err(Broken { promise: "acknowledged", what });
        }
    }
    Ok(())
}

/// The logical cluster in which clients keep objects in a region.
#[must_use]
pub fn cluster_of(region: usize) -> String {
    format!("root:w{region}")
}

/// Creates the region's logical cluster, retrying until it exists or the run stops. One that moves has no selector.
async fn settle(mut permit: Seat, region: usize, moves: bool) {
    let labels = json!({"region": region_name(region).to_string()});
    let workspace = json!({
        "apiVersion": "tenancy.kcp.io/v1alpha1", "kind": "Workspace", "metadata": {"name": format!("w{region}")},
        "spec": if moves { json!({}) } else { json!({"location": {"selector": {"matchLabels": labels}}}) },
    });
    let target = "/clusters/root/apis/tenancy.kcp.io/v1alpha1/workspaces".to_owned();
    while !permit.is_over() {
        if let Ok((201 | 409, _)) = permit.ask("POST", target.clone(), &workspace).await {
            return;
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}
