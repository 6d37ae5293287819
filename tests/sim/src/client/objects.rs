//! API clients that write and list the ConfigMaps of a logical cluster, whose home may be any region.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::client::Seat;
use crate::history::{Did, Guard, History, Operation};
use crate::wire::Lost;

/// One client.
pub struct Client {
    /// The client's identity and network endpoint.
    pub permit: Seat,
    /// The logical cluster's path.
    pub cluster: String,
    /// How many objects there are.
    pub objects: u64,
    /// Its operations and their outcomes.
    pub history: History,
}

/// The client's knowledge of each object.
type Known = BTreeMap<u64, u64>;

impl Client {
    /// Runs until the stop signal.
    pub async fn run(mut self) {
        let mut known = Known::new();
        while !self.permit.is_over() {
            self.permit.think().await;
            if self.permit.dice.happens(400_000) {
                self.list(&mut known).await;
            } else {
                self.write(&mut known).await;
            }
        }
    }

    fn maps(&self) -> String {
        maps(&self.cluster)
    }

    async fn list(&mut self, known: &mut Known) {
        let begun = self.permit.wire.moment();
        let target = self.maps();
        let did = match self.permit.ask("GET", target, &Value::Null).await {
            Ok((200, body)) => shown(&body, self.objects, known).unwrap_or(Did::Nothing),
            _ => Did::Nothing,
        };
        self.remember(begun, did);
    }

    async fn write(&mut self, known: &mut Known) {
        let object = self.permit.dice.below(self.objects);
        let at = known.get(&object).copied();
        let begun = self.permit.wire.moment();
        let value = self.permit.wire.moment();
        let mut map = json!({
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": {"name": format!("o{object}")}, "data": {"v": value.to_string()},
        });
        let one = format!("{}/o{object}", self.maps());
        let (guard, value, response) = match at {
            None => (Guard::Absent, Some(value), self.permit.ask("POST", self.maps(), &map).await),
            Some(at) if self.permit.dice.happens(200_000) => {
                let options = json!({"preconditions": {"resourceVersion": at.to_string()}});
                (Guard::At(at), None, self.permit.ask("DELETE", one, &options).await)
            }
            Some(at) if self.permit.dice.happens(800_000) => {
                map["metadata"]["resourceVersion"] = json!(at.to_string());
                (Guard::At(at), Some(value), self.permit.ask("PUT", one, &map).await)
            }
            Some(_) => (Guard::None, Some(value), self.permit.ask("PUT", one, &map).await),
        };
        known.remove(&object);
        let did = outcome(&response, (object, value), guard);
        if let Did::Wrote { revision, .. } = did {
            known.insert(object, revision);
        }
        self.remember(begun, did);
    }

    fn remember(&self, begun: u64, did: Did) {
        let operation = Operation { client: self.permit.number, begun, ended: self.permit.wire.moment(), did };
        self.permit.wire.note(begun, || format!("client of {} {operation:?}", self.cluster));
        self.history.add(operation);
    }
}

/// The URL path of a logical cluster's ConfigMaps.
#[must_use]
pub fn maps(cluster: &str) -> String {
    format!("/clusters/{cluster}/api/v1/namespaces/default/configmaps")
}

fn outcome(response: &Result<(u16, Vec<u8>), Lost>, (object, value): (u64, Option<u64>), guard: Guard) -> Did {
    match (response, value, guard) {
        (Ok((200 | 201, body)), Some(_), _) => match revision_of(&json_of(body)) {
            Some(revision) => Did::Wrote { object, value, revision, guard },
            None => Did::Perhaps { object, value, guard },
        },
        (Ok((200, _)), None, Guard::At(at)) => Did::Deleted { object, at },
        // Refused: nothing happened.
        (Ok((400..=499, _)) | Err(Lost::Unreachable(_)), ..) => Did::Nothing,
        _ => Did::Perhaps { object, value, guard },
    }
}

/// Converts a list into a read of all objects.
pub(super) fn shown(body: &[u8], objects: u64, known: &mut BTreeMap<u64, u64>) -> Option<Did> {
    let list = json_of(body);
    let revision = revision_of(&list)?;
    known.clear();
    let mut values = BTreeMap::new();
    for item in list["items"].as_array()? {
        let Some((object, at, value)) = object_of(item) else { continue };
        known.insert(object, at);
        values.insert(object, (at, value));
    }
    let objects = (0..objects).map(|object| (object, values.get(&object).copied())).collect();
    Some(Did::Read { revision, objects })
}

/// Number, revision and value of one of the clients' objects.
pub(super) fn object_of(item: &Value) -> Option<(u64, u64, u64)> {
    let object = item["metadata"]["name"].as_str()?.strip_prefix('o')?.parse().ok()?;
    let value = item["data"]["v"].as_str()?.parse().ok()?;
    Some((object, revision_of(item)?, value))
}

pub(crate) fn revision_of(object: &Value) -> Option<u64> {
    object["metadata"]["resourceVersion"].as_str()?.parse().ok()
}

pub(crate) fn json_of(body: &[u8]) -> Value {
    serde_json::from_slice(body).unwrap_or(Value::Null)
}
