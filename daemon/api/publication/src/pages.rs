//! Builds the pages of a source from one state.
//!
//! An item is the current value at its key, so it does no harm to send it early or twice. A page of changes has the
//! oldest changes, which move the cursor. If more are waiting, it also has, *ahead* of the cursor, all changes of the
//! tenants who have changed least. So the cursor never passes a change that the copy lacks, and bulk delays only the
//! cursor.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use hanse_base::id::{ClusterId, Epoch, Revision};
use hanse_store::event_kind::EventKind;
use hanse_store::history::Event;
use hanse_store::key::{Key, Scope};
use hanse_store::object::Object;
use hanse_store::published::OF_PROVIDERS;
use hanse_store::state::State;

use crate::excerpt::{CLUSTER_ROLES, CONVERSIONS, EXPORTS, PUBLISHED, SCHEMAS, SERVICE_ACCOUNTS, excerpt, scope};
use crate::index::{PublicationIndex, schemas_of};
use crate::message::{Item, Page, Rest};
use crate::parameters::{self, Reference};
use crate::rank::{path, rank};
use crate::stay;
use hanse_api_kinds::crds::CrdCache;
use hanse_api_kinds::logical_cluster::LOGICAL_CLUSTERS;

/// A page of a list ends with the object that reaches one of these limits. A page of changes has as much for its
/// events, for what they bring along, and for the changes ahead.
const PAGE_BYTES: usize = 1 << 20;
const PAGE_ITEMS: usize = 1_000;
/// What an item weighs besides its bytes.
const ITEM_BYTES: usize = PAGE_BYTES.div_ceil(PAGE_ITEMS);
/// The most arrivals in a page of changes. Each adds all publications of its logical cluster.
const ARRIVALS_MAX: usize = 32;
/// The most keys that one page of a list examines.
const SCANNED_MAX: usize = 20_000;
/// A LogicalCluster counts as this many keys, because the list parses it.
const PARSED_KEYS: usize = 4;
/// The search for changes to send ahead ends at this many logical clusters that do not fit.
const MISFITS_MAX: usize = 16;

/// Keys in the order of sending. Exports come last, after the schemas and policies that they need.
type Keys = BTreeSet<(bool, Key)>;

fn in_order(key: &Key) -> (bool, Key) {
    (key.resource() == EXPORTS, key.clone())
}

/// A state, as one follower is to see it.
pub(crate) struct Pages<'a> {
    pub(crate) crds: &'a CrdCache,
    pub(crate) state: &'a State,
    pub(crate) index: &'a PublicationIndex,
    /// `None` for a follower that knows neither ranks nor [`Rest`].
    pub(crate) small_bytes: Option<u64>,
}

/// The changes that a follower lacks.
pub(crate) struct Backlog {
    /// The follower's cursor.
    pub(crate) after: Revision,
    /// All events of served logical clusters from there up to `revision`, in order.
    pub(crate) events: Vec<Arc<Event>>,
    pub(crate) revision: Revision,
    /// The policy bindings whose parameters are due.
    pub(crate) references: Vec<Reference>,
    /// Whether those are all.
    pub(crate) renews: bool,
    /// The events up to here have had their chance to be sent ahead.
    pub(crate) seen: Option<Revision>,
    pub(crate) rest: Option<Rest>,
}

impl Pages<'_> {
    /// A page of all publications, or of those with a rank better than `before_rank`.
    pub(crate) fn list(&self, after: Option<&Key>, before_rank: Option<u8>) -> Page {
        let scopes: Vec<Scope> = PUBLISHED.iter().map(|resource| scope(resource, None)).collect();
        let keys = scopes.iter().flat_map(|scope| self.state.list(scope, after)).map(|(key, _)| key);
        let served = keys.filter(|key| !stay::is_away(self.state, &key.cluster()));
        let mut scanned = 0;
        // The next page begins after the last item.
        let selected = served.map_while(|key| {
            if scanned >= SCANNED_MAX {
                return None;
            }
            let is_due = before_rank.is_none_or(|before| self.rank(key) < before);
            scanned += if is_due && key.resource() == LOGICAL_CLUSTERS { PARSED_KEYS } else { 1 };
            Some((scanned >= SCANNED_MAX || is_due && !self.is_blank(key)).then_some(key))
        });
        let page = self.filled(selected.flatten(), PAGE_ITEMS, PAGE_BYTES);
        let doors = page.items.iter().filter(|item| item.resource == LOGICAL_CLUSTERS);
        let arrivals = doors.filter_map(|item| stay::later_stay(self.state, item.cluster.clone())).collect();
        Page { arrivals, more: page.more || scanned >= SCANNED_MAX, ..page }
    }

    /// Whether the key is a LogicalCluster or a ServiceAccount of which nothing is published, as in most workspaces. A
    /// list needs no item for it, because a mirror deletes what a list lacks. The item of an arrival carries its epoch.
    fn is_blank(&self, key: &Key) -> bool {
        let may_be_blank = match key.resource() {
            LOGICAL_CLUSTERS => stay::later_stay(self.state, key.cluster()).is_none(),
            resource => resource == SERVICE_ACCOUNTS,
        };
        may_be_blank && self.state.get(key).and_then(|object| excerpt(self.state, key, object)).is_none()
    }

    /// The next page of changes; `None` if it would need a [`Rest`] that the follower or an arrival does not allow.
    pub(crate) fn changes(&self, backlog: &Backlog) -> Option<Page> {
        let Backlog { events, rest, .. } = backlog;
        let until = rest.as_ref().map(|rest| rest.until).or_else(|| self.end_of_page(events));
        let until = until.map_or(backlog.revision, |until| until.min(backlog.revision));
        let oldest = &events[..events.partition_point(|event| event.revision <= until)];
        let arrivals: BTreeMap<ClusterId, Epoch> =
            oldest.iter().filter_map(|event| stay::arrival(self.state, event)).collect();
        let turned = self.turned(events);
        let mut keys = self.keys(oldest, &turned);
        for cluster in arrivals.keys() {
            self.add_all(&mut keys, &PUBLISHED, cluster);
        }
        keys.extend(backlog.references.iter().map(|reference| in_order(&reference.key)));
        let sent = rest.as_ref().map(|rest| in_order(&rest.after));
        let due = keys.iter().filter(|key| sent.as_ref().is_none_or(|sent| *key > sent));
        let due: Vec<&Key> = due.map(|(_, key)| key).collect();
        let mut page = self.filled(due.iter().copied(), 2 * PAGE_ITEMS, 2 * PAGE_BYTES);
        if (page.more || rest.is_some()) && (self.small_bytes.is_none() || !arrivals.is_empty()) {
            return None;
        }
        let taken = &due[..page.items.len()];
        let last = taken.last().copied().filter(|_| page.more);
        page.rest = last.map(|last| Rest { until, after: last.clone(), renews: backlog.renews });
        page.revision = if page.more { backlog.after } else { until };
        page.more |= oldest.len() < events.len() || rest.is_some();
        page.newest = Some(backlog.revision);
        page.arrivals.extend(arrivals);
        if let Some(seen) = backlog.seen.filter(|_| page.more) {
            let taken: BTreeSet<&Key> = taken.iter().copied().collect();
            let ahead = self.ahead(events, seen, &turned);
            let ahead = self.filled(ahead.iter().filter(|key| !taken.contains(key)), PAGE_ITEMS, PAGE_BYTES);
            page.items.extend(ahead.items);
        }
        Some(page)
    }

    /// The revision of the last event that fits into a page; `None` if all do.
    fn end_of_page(&self, events: &[Arc<Event>]) -> Option<Revision> {
        let (mut bytes, mut arrivals, mut last) = (0, 0, None);
        for (count, event) in events.iter().enumerate() {
            bytes += self.size(&event.key);
            arrivals += usize::from(stay::arrival(self.state, event).is_some());
            if last.is_some() && (count >= PAGE_ITEMS || bytes > PAGE_BYTES || arrivals > ARRIVALS_MAX) {
                return last;
            }
            last = Some(event.revision);
        }
        None
    }

    /// The logical clusters that may have got their first export, or lost their last. One that was without exports at
    /// some time has no more now than were added.
    fn turned(&self, events: &[Arc<Event>]) -> BTreeSet<ClusterId> {
        let mut added = BTreeMap::<ClusterId, u64>::new();
        for event in events.iter().filter(|event| event.key.resource() == EXPORTS) {
            *added.entry(event.key.cluster()).or_default() += u64::from(event.kind == EventKind::Added);
        }
        added.retain(|cluster, added| self.state.count(&scope(EXPORTS, Some(cluster))) <= *added);
        added.into_keys().collect()
    }

    /// The keys of the events, and those whose publication an export among them has changed.
    fn keys<'e>(&self, events: impl IntoIterator<Item = &'e Arc<Event>>, turned: &BTreeSet<ClusterId>) -> Keys {
        let (mut keys, mut providers) = (Keys::new(), BTreeSet::new());
        for event in events {
            keys.insert(in_order(&event.key));
            if event.key.resource() != EXPORTS {
                continue;
            }
            let cluster = event.key.cluster();
            let then = Some(&event.object).filter(|_| event.kind != EventKind::Deleted);
            let versions = [event.previous.as_ref(), then, self.state.get(&event.key)];
            let [before, then, now] =
                versions.map(|export| export.map(|export| schemas_of(export)).unwrap_or_default());
            for name in before.symmetric_difference(&then).chain(before.symmetric_difference(&now)) {
                let named = [SCHEMAS, CONVERSIONS].map(|resource| Key::new(resource, &cluster, "", name));
                keys.extend(named.iter().flatten().filter(|key| self.state.get(key).is_some()).map(in_order));
            }
            if event.kind != EventKind::Modified && turned.contains(&cluster) {
                providers.insert(cluster);
            }
        }
        for cluster in &providers {
            self.add_all(&mut keys, &OF_PROVIDERS, cluster);
            self.add_all(&mut keys, &[CLUSTER_ROLES], cluster);
        }
        keys
    }

    fn add_all(&self, keys: &mut Keys, resources: &[&str], cluster: &ClusterId) {
        for resource in resources {
            let all = scope(resource, Some(cluster));
            keys.extend(self.state.list(&all, None).map(|(key, _)| in_order(key)));
        }
    }

    /// The keys to send ahead: all changes of some logical clusters that have changed after `seen`. At each level of
    /// the tree, the subtree with the lightest changes goes first. An arrival waits for the cursor.
    fn ahead(&self, events: &[Arc<Event>], seen: Revision, turned: &BTreeSet<ClusterId>) -> Vec<Key> {
        if events.last().is_none_or(|event| event.revision <= seen) {
            return Vec::new();
        }
        let mut by_cluster = BTreeMap::<ClusterId, (usize, Vec<&Arc<Event>>)>::new();
        for event in events {
            let (weight, own) = by_cluster.entry(event.key.cluster()).or_default();
            *weight += self.size(&event.key) + ITEM_BYTES;
            own.push(event);
        }
        let mut subtrees = BTreeMap::<&ClusterId, usize>::new();
        for (cluster, (weight, _)) in &by_cluster {
            for id in path(self.state, cluster) {
                *subtrees.entry(id).or_default() += weight;
            }
        }
        let mut waiting = Vec::new();
        for (cluster, (weight, own)) in &by_cluster {
            let is_new = own.last().is_some_and(|event| event.revision > seen);
            if is_new && own.iter().all(|event| stay::arrival(self.state, event).is_none()) {
                let above = path(self.state, cluster).into_iter().map(|id| subtrees[&id]);
                waiting.push((above.chain([*weight]).collect::<Vec<usize>>(), own));
            }
        }
        waiting.sort_by(|one, other| one.0.cmp(&other.0));
        let (mut ahead, mut room, mut misfits) = (Vec::new(), PAGE_BYTES, 0);
        for (_, own) in waiting {
            let keys = self.keys(own.iter().copied(), turned);
            let weight: usize = keys.iter().map(|(_, key)| self.size(key) + ITEM_BYTES).sum();
            if weight <= room {
                room -= weight;
                ahead.extend(keys.into_iter().map(|(_, key)| key));
            } else if misfits == MISFITS_MAX {
                break;
            } else {
                misfits += 1;
            }
        }
        ahead
    }

    /// Fills a page with one item for each key, up to the limits.
    pub(crate) fn filled<'k>(&self, keys: impl Iterator<Item = &'k Key>, items_max: usize, bytes_max: usize) -> Page {
        let (mut page, mut bytes) = (Page { revision: self.state.revision(), ..Page::default() }, 0);
        for key in keys {
            if page.items.len() >= items_max || bytes >= bytes_max {
                return Page { more: true, ..page };
            }
            bytes += self.size(key);
            let mut object = self.needed(key).and_then(|object| excerpt(self.state, key, object));
            bytes += object.as_mut().map_or(0, |object| parameters::add(self.crds, self.state, key, object));
            page.items.push(Item {
                resource: key.resource().to_owned(),
                cluster: key.cluster(),
                name: if key.namespace().is_empty() {
                    key.name().to_owned()
                } else {
                    format!("{}/{}", key.namespace(), key.name())
                },
                object,
                rank: self.rank(key),
            });
        }
        page
    }

    /// An older follower gets all schemas: it would not notice that an older daemon serves it an export without them.
    fn needed(&self, key: &Key) -> Option<&Arc<Object>> {
        self.state.get(key).filter(|_| self.small_bytes.is_none() || self.index.is_needed(key))
    }

    fn size(&self, key: &Key) -> usize {
        self.needed(key).map_or(0, |object| object.size())
    }

    fn rank(&self, key: &Key) -> u8 {
        self.small_bytes.map_or(0, |small_bytes| rank(self.state, &key.cluster(), small_bytes))
    }
}
