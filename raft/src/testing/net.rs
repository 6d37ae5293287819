//! An in-memory network between replicas of one process, whose links can be cut.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Cursor, Read};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use hanse_base::id::DaemonId;
use hanse_base::net::{BoxFuture, Net, NetError};

use crate::group::Group;

/// All daemons and links. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct Hub(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    groups: BTreeMap<DaemonId, Group>,
    cut: BTreeSet<(DaemonId, DaemonId)>,
    calls: BTreeMap<(DaemonId, DaemonId), u64>,
    uploads: u64,
    /// An upload breaks off after this many bytes.
    upload_bytes_max: Option<usize>,
    /// The time that every call takes to arrive.
    delay: Duration,
    /// Whether leadership transfer requests are dropped; `offers_lost` counts them.
    loses_offers: bool,
    offers_lost: u64,
    /// When set, leaders act like a version without witnessed reads. Counts the reads that they have refused.
    refused_witnesses: Option<u64>,
}

/// The net as one daemon sees it.
pub(crate) struct HubNet {
    hub: Hub,
    here: DaemonId,
}

impl Hub {
    pub(crate) fn net(&self, here: DaemonId) -> Arc<dyn Net> {
        Arc::new(HubNet { hub: self.clone(), here })
    }

    pub(crate) fn join(&self, daemon: DaemonId, group: Group) {
        self.0.lock().unwrap().groups.insert(daemon, group);
    }

    pub(crate) fn leave(&self, daemon: DaemonId) {
        self.0.lock().unwrap().groups.remove(&daemon);
    }

    /// Cuts or restores both directions between a daemon and the others.
    pub(crate) fn isolate(&self, daemon: DaemonId, others: &[DaemonId], is_cut: bool) {
        let mut state = self.0.lock().unwrap();
        for other in others.iter().filter(|other| **other != daemon) {
            for way in [(daemon, *other), (*other, daemon)] {
                if is_cut {
                    state.cut.insert(way)
                } else {
                    state.cut.remove(&way)
                };
            }
        }
    }

    /// Cuts the links from the others to a daemon, so that it can send but not receive.
    pub(crate) fn deafen(&self, daemon: DaemonId, others: &[DaemonId]) {
        let others = others.iter().filter(|other| **other != daemon);
        self.0.lock().unwrap().cut.extend(others.map(|other| (*other, daemon)));
    }

    pub(crate) fn delay(&self, delay: Duration) {
        self.0.lock().unwrap().delay = delay;
    }

    pub(crate) fn calls(&self, from: DaemonId, to: DaemonId) -> u64 {
        self.0.lock().unwrap().calls.get(&(from, to)).copied().unwrap_or(0)
    }

    /// Starts or stops dropping leadership transfer requests.
    pub(crate) fn lose_offers(&self, are_lost: bool) {
        self.0.lock().unwrap().loses_offers = are_lost;
    }

    pub(crate) fn offers_lost(&self) -> u64 {
        self.0.lock().unwrap().offers_lost
    }

    /// From now on every daemon refuses witnessed reads, as the versions before them do.
    pub(crate) fn refuse_witnesses(&self) {
        self.0.lock().unwrap().refused_witnesses = Some(0);
    }

    pub(crate) fn refused_witnesses(&self) -> Option<u64> {
        self.0.lock().unwrap().refused_witnesses
    }

    /// The request as its receiver sees it: a witnessed read gets an unknown kind while those are refused.
    fn understood(&self, request: Bytes) -> Bytes {
        let mut state = self.0.lock().unwrap();
        let Some(refused) = state.refused_witnesses.as_mut().filter(|_| request[1] == WITNESSED_READ) else {
            return request;
        };
        *refused += 1;
        [&request[..1], &[u8::MAX], &request[2..]].concat().into()
    }

    fn loses(&self, request: &Bytes) -> bool {
        let mut state = self.0.lock().unwrap();
        let is_lost = state.loses_offers && request[1] == TAKE_OVER;
        state.offers_lost += u64::from(is_lost);
        is_lost
    }

    fn is_cut(&self, from: DaemonId, to: DaemonId) -> bool {
        self.0.lock().unwrap().cut.contains(&(from, to))
    }

    fn is_there(&self, daemon: DaemonId) -> bool {
        self.0.lock().unwrap().groups.contains_key(&daemon)
    }

    pub(crate) fn break_uploads_after(&self, bytes: usize) {
        self.0.lock().unwrap().upload_bytes_max = Some(bytes);
    }

    pub(crate) fn uploads(&self) -> u64 {
        self.0.lock().unwrap().uploads
    }
}

impl HubNet {
    fn reach(&self, to: DaemonId) -> Result<Group, NetError> {
        let mut state = self.hub.0.lock().unwrap();
        *state.calls.entry((self.here, to)).or_default() += 1;
        let is_cut = state.cut.contains(&(self.here, to));
        let group = state.groups.get(&to).filter(|_group| !is_cut).cloned();
        group.ok_or_else(|| NetError::Unreachable { daemon: to, why: "no link".to_owned() })
    }
}

impl Net for HubNet {
    fn call(&self, to: DaemonId, request: Bytes, wait: Duration) -> BoxFuture<'_, Result<Bytes, NetError>> {
        Box::pin(async move {
            let group = self.reach(to)?;
            if self.hub.loses(&request) {
                return Err(NetError::NoResponse { daemon: to, why: "it is lost".to_owned() });
            }
            let (request, delay) = (self.hub.understood(request), self.hub.0.lock().unwrap().delay);
            let call = async {
                if !delay.is_zero() {
                    tokio::time::sleep(delay).await;
                }
                group.receive_call(self.here, request).await
            };
            let response = tokio::time::timeout(wait, call).await;
            if !self.hub.is_there(to) {
                return Err(NetError::NoResponse { daemon: to, why: "it hung up".to_owned() });
            }
            if self.hub.is_cut(to, self.here) {
                // The caller learns of the lost response only by its timeout.
                tokio::time::sleep(wait).await;
                return Err(NetError::NoResponse { daemon: to, why: "no answer".to_owned() });
            }
            response.map_err(|_elapsed| NetError::NoResponse { daemon: to, why: "too late".to_owned() })
        })
    }

    fn upload(
        &self,
        to: DaemonId,
        head: Bytes,
        mut body: Box<dyn Read + Send>,
        _wait: Duration,
    ) -> BoxFuture<'_, Result<Bytes, NetError>> {
        Box::pin(async move {
            let group = self.reach(to)?;
            self.hub.0.lock().unwrap().uploads += 1;
            let mut bytes = Vec::new();
            body.read_to_end(&mut bytes).unwrap();
            bytes.truncate(self.hub.0.lock().unwrap().upload_bytes_max.unwrap_or(usize::MAX));
            Ok(group.receive_upload(self.here, head, Box::new(Cursor::new(bytes))).await)
        })
    }
}

/// The kind byte of a leadership transfer request.
const TAKE_OVER: u8 = 4;
/// The kind of request in which a follower is the witness of its own read.
const WITNESSED_READ: u8 = 9;
