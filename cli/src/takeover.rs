//! `hanse region takeover`: makes a standby its region.

use std::io::{self, Write};
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::{Value, json};

use crate::client::{self, Client, ClientError};
use crate::output::agrees;
use crate::review;

/// The daemon reads its whole log and writes a snapshot before it serves again.
const RESTART_MAX: Duration = Duration::from_secs(600);
/// After this time the command prints the review as far as it has come.
const COMPARISON_MAX: Duration = Duration::from_secs(20);
/// The time for two daemons that reach each other to learn of each other's takeover.
const RIVAL_MAX: Duration = Duration::from_secs(4);
const LOOK_EVERY: Duration = Duration::from_millis(50);

#[derive(Debug, Deserialize)]
struct Plan {
    name: String,
    region: String,
    revision: u64,
    leader_heard_ms: Option<u64>,
    loses_nothing: bool,
    lost_voters: Vec<String>,
    followers: Vec<String>,
    unreachable: Vec<String>,
    outdated: Vec<String>,
}

#[derive(Debug, Deserialize)]
struct Lineage {
    lineage: String,
    leads: bool,
    restarting: bool,
    url: String,
    /// The newest lineage that the daemon has heard of.
    #[serde(default)]
    newest: Option<Newest>,
}

#[derive(Debug, Deserialize)]
struct Newest {
    lineage: String,
    begun_by: String,
}

impl Lineage {
    /// The other daemon that has begun a lineage since `before`.
    fn rival(&self, before: &Self, own_name: &str) -> Option<&str> {
        let newest = self.newest.as_ref().filter(|newest| newest.lineage != before.lineage)?;
        (newest.begun_by != own_name).then_some(&newest.begun_by)
    }
}

impl Plan {
    fn describe(&self) -> String {
        let Self { name, region, revision, .. } = self;
        let lost = self.lost_voters.join(", ");
        let mut lines = vec![format!("{name} can take region {region} over: nobody reaches {lost}")];
        let heard = self.leader_heard_ms.map(|ms| format!(", and last heard a leader {}s ago", ms / 1000));
        lines.push(format!("it has all writes up to revision {revision}{}", heard.unwrap_or_default()));
        lines.push(if self.loses_nothing {
            "no acknowledged write is lost: half of the voters are left, and it has their longest log".to_owned()
        } else {
            "later writes are lost to the region; `hansed lost` reads them from an old disk".to_owned()
        });
        if !self.followers.is_empty() {
            lines.push(format!("these follow it as learners: {}", self.followers.join(", ")));
        }
        if !self.unreachable.is_empty() {
            let regions = self.unreachable.join(", ");
            lines.push(format!("these regions are out of reach, and may still use the old daemons: {regions}"));
        }
        if !self.outdated.is_empty() {
            let regions = self.outdated.join(", ");
            lines.push(format!(
                "these regions run an older version, and use the old daemons if those come back: {regions}; keep the \
                 old daemons stopped, or upgrade these regions"
            ));
        }
        lines.join("\n") + "\n"
    }
}

/// Runs the command. Without `region`, only one region may have daemons in the data directory.
///
/// # Errors
/// A [`ClientError`]: no daemon of the region responds, all refuse, the user declines, or the takeover fails.
pub(crate) fn run(client: &Client, region: Option<&str>, yes: bool, as_json: bool) -> Result<String, ClientError> {
    let region = match region {
        Some(region) => region.to_owned(),
        None => client::read(&client.of_region(None)?.ask(&json!({"request": "version"}))?["region"])?,
    };
    let (standby, answer) = choose(client, &region)?;
    let plan: Plan = client::read(&answer)?;
    // With `-o json` the standard output holds one value.
    let said =
        if as_json { write!(io::stderr(), "{}", plan.describe()) } else { write!(io::stdout(), "{}", plan.describe()) };
    said.map_err(ClientError::Output)?;
    let question = format!("make {} region {region}? This cannot be undone.", plan.name);
    if !yes && !agrees(&question).map_err(ClientError::Output)? {
        return Err(ClientError::Refused("nothing was changed: answer yes, or give --yes".to_owned()));
    }
    let before = lineage(&standby)?;
    match standby.ask(&json!({"request": "takeover", "region": region, "confirm": true})) {
        // The daemon may close its socket before it has responded.
        Ok(_) | Err(ClientError::Unknown { .. }) => {}
        Err(error) => return Err(error),
    }
    let Lineage { lineage, url, .. } = restarted(&standby, &plan, &before)?;
    let review = compared(&standby, &plan);
    watch_for_rival(&standby, &plan, &before)?;
    if as_json {
        let review = review.map(|(value, _)| value["review"].clone());
        return Ok(format!("{:#}\n", json!({"plan": answer, "lineage": lineage, "url": url, "review": review})));
    }

    let review = review.map(|(_, review)| review.with_advice()).unwrap_or_default();
    Ok(format!(
        "{} is region {region} now, at {url}\nit is the only voter: docs/operate/disaster.md tells how to add others, \
         and how to go back\n{review}",
        plan.name
    ))
}

/// The review of the new lineage, once it is compared with the regions that it reaches. `None` from version 0.3.
fn compared(standby: &Client, plan: &Plan) -> Option<(Value, review::Response)> {
    let begun = Instant::now();
    loop {
        let value = standby.ask(&json!({"request": "review"})).ok()?;
        let review: review::Response = client::read(&value).ok()?;
        if review.waiting().iter().all(|region| plan.unreachable.contains(region)) || begun.elapsed() > COMPARISON_MAX {
            return Some((value, review));
        }
        std::thread::sleep(LOOK_EVERY);
    }
}

/// The first daemon of the region that accepts, with its plan.
fn choose(client: &Client, region: &str) -> Result<(Client, Value), ClientError> {
    let mut refusal = None;
    for daemon in client.all_in_region(region)? {
        match daemon.ask(&json!({"request": "takeover", "region": region})) {
            Ok(plan) => return Ok((daemon, plan)),
            // The voters come first, and say only that they themselves need no takeover.
            Err(error) => refusal = Some(error),
        }
    }
    Err(refusal.unwrap_or_else(|| client.no_region(region)))
}

/// Waits until the daemon leads a new lineage.
fn restarted(standby: &Client, plan: &Plan, before: &Lineage) -> Result<Lineage, ClientError> {
    let begun = Instant::now();
    let failed = |why: &str| {
        ClientError::Refused(format!(
            "{} {why}: look at its log and at `hanse status`, then type this again",
            plan.name
        ))
    };
    while begun.elapsed() < RESTART_MAX {
        match unrivalled(standby, plan, before)? {
            Some(now) if now.lineage == before.lineage && !now.restarting => return Err(failed("has not taken over")),
            Some(now) if now.lineage != before.lineage && now.leads => return Ok(now),
            _ => std::thread::sleep(LOOK_EVERY),
        }
    }
    Err(failed("does not serve yet"))
}

/// Another daemon of the region may have taken it over, too. The two hear of each other only after both serve.
fn watch_for_rival(standby: &Client, plan: &Plan, before: &Lineage) -> Result<(), ClientError> {
    let begun = Instant::now();
    while !plan.followers.is_empty() && begun.elapsed() < RIVAL_MAX {
        unrivalled(standby, plan, before)?;
        std::thread::sleep(LOOK_EVERY);
    }
    Ok(())
}

fn lineage(standby: &Client) -> Result<Lineage, ClientError> {
    client::read(&standby.ask(&json!({"request": "lineage"}))?)
}

/// The daemon's lineage; `None` while it restarts. Fails if another daemon has taken the region over.
fn unrivalled(standby: &Client, plan: &Plan, before: &Lineage) -> Result<Option<Lineage>, ClientError> {
    let now = lineage(standby).ok();
    let Some(rival) = now.as_ref().and_then(|now| now.rival(before, &plan.name)) else { return Ok(now) };
    Err(ClientError::Refused(format!(
        "{rival} has taken region {} over at the same time, and counts: do not type this again; `hanse status` there shows \
         whether {} follows it",
        plan.region, plan.name
    )))
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::os::unix::net::UnixListener;

    use serde_json::{Value, json};

    use super::{Lineage, Plan, restarted, watch_for_rival};
    use crate::client::{Client, ClientError, read};

    fn lineage(own: &str, leads: bool, begun_by: &str) -> Value {
        let newest = json!({"lineage": own, "begun_by": begun_by});
        json!({"lineage": own, "leads": leads, "restarting": false, "url": "", "newest": newest})
    }

    /// The error of a wait for eu-3, which gives these responses.
    fn error_of<T>(responses: [Value; 2], wait: fn(&Client, &Plan, &Lineage) -> Result<T, ClientError>) -> String {
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("admin.sock");
        let listener = UnixListener::bind(&socket).unwrap();
        std::thread::spawn(move || {
            for response in responses {
                let mut stream = BufReader::new(listener.accept().unwrap().0);
                stream.read_line(&mut String::new()).unwrap();
                writeln!(stream.get_mut(), "{response}").unwrap();
            }
        });

        let plan = json!({"name": "eu-3", "region": "eu", "revision": 1, "loses_nothing": false, "lost_voters": [],
            "followers": ["eu-2"], "unreachable": [], "outdated": []});
        let (client, before) = (Client::new(Some(socket), directory.path().into()), lineage("eu-a", false, "eu-1"));
        wait(&client, &read(&plan).unwrap(), &read(&before).unwrap()).err().unwrap().to_string()
    }

    #[test]
    fn a_daemon_that_follows_a_rival_ends_the_wait() {
        // A command that goes on waiting gets the second response, and succeeds.
        let error = error_of([lineage("eu-b", false, "eu-2"), lineage("eu-c", true, "eu-3")], restarted);
        assert!(error.starts_with("eu-2 has taken region eu over"), "{error}");
    }

    #[test]
    fn a_rival_is_named_although_the_daemon_has_served_first() {
        let error = error_of([lineage("eu-b", true, "eu-3"), lineage("eu-c", false, "eu-2")], watch_for_rival);
        assert!(error.starts_with("eu-2 has taken region eu over"), "{error}");
    }
}
