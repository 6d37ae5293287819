//! Diagnoses a federation: the findings at the end of `hanse status`, each a plain sentence with a remedy.
//!
//! The diagnosis is a pure function of the daemons' statuses, so that every finding has a test. It trusts a daemon's
//! report about itself. It infers from the other daemons the faults that a daemon cannot report (it is down, or
//! receives nothing).

mod credentials;
mod encryption;
mod memory;
mod recovery;
mod review;
mod room;

use std::collections::BTreeMap;

use hanse_store::format;

use crate::config::names::with_names;
use crate::status::{DaemonStatus, Finding, RegionStatus, Severity, TreeStatus};

const GRANTS_END: &str = "past the limit only administrators list and create workspaces below that region's: bring it back, or raise copy_age_s_max";
const USERS_END: &str = "past the limit the tokens of `hanse user add` and `hanse issuer add` get 503, and only administrators list \
                         and create workspaces below that region's: bring it back, or raise copy_age_s_max; with \
                         `users_outlast_copy = true` in [api] the tokens stay valid";

/// Returns all findings, the most severe first.
pub(crate) fn findings(regions: &[RegionStatus], now_ms: u64) -> Vec<Finding> {
    let mut found = Findings { now_ms, findings: Vec::new() };
    for region in regions {
        found.region(region);
        for daemon in &region.daemons {
            found.daemon(daemon, region);
        }
        found.standbys(region);
        found.tree(region, regions);
        found.copies(region, regions);
        found.formats(region);
        found.states(region);
        found.partings(region);
        found.parcels(region);
        found.findings.extend(encryption::findings(region).chain(room::findings(region)));
    }
    found.findings.extend(recovery::findings(regions, now_ms));
    found.links(regions);
    found.versions(regions);
    regions.iter().for_each(|region| found.service_account_keys(region));
    found.findings.extend(credentials::findings(regions));
    found.findings.extend(regions.iter().flat_map(review::findings));
    found.findings.sort();
    found.findings
}

/// The only finding that a daemon outside the federation can report.
pub(crate) fn outsider(name: &str) -> Finding {
    Finding {
        severity: Severity::Error,
        about: format!("daemon {name}"),
        what: "it does not belong to the federation (see above): what it shows of the others is old".to_owned(),
        remedy: "ask another daemon for the federation's status".to_owned(),
    }
}

struct Findings {
    now_ms: u64,
    findings: Vec<Finding>,
}

impl Findings {
    fn error(&mut self, about: String, what: String, remedy: &str) {
        self.findings.push(Finding { severity: Severity::Error, about, what, remedy: remedy.to_owned() });
    }

    fn warning(&mut self, about: String, what: String, remedy: &str) {
        self.findings.push(Finding { severity: Severity::Warning, about, what, remedy: remedy.to_owned() });
    }

    /// Checks that the group has a quorum and a leader, and that its replicas agree.
    fn region(&mut self, region: &RegionStatus) {
        let about = format!("region {}", region.region);
        let answering: Vec<&DaemonStatus> = region.daemons.iter().filter(|daemon| daemon.reachable).collect();
        if answering.is_empty() {
            return self.error(
                about,
                "none of its daemons can be reached from here: its workspaces are unavailable, not lost".to_owned(),
                REGION_GONE,
            );
        }
        let newest = answering.iter().max_by_key(|daemon| (daemon.term, daemon.applied));
        let voters: Vec<u64> = match newest.map(|daemon| daemon.voters.clone()) {
            Some(voters) if !voters.is_empty() => voters,
            _ => region.daemons.iter().map(|daemon| daemon.daemon).collect(),
        };
        let able =
            |daemon: &&&DaemonStatus| voters.contains(&daemon.daemon) && daemon.disk.as_deref() != Some("stalled");
        // The region's leader may reach voters that this daemon cannot.
        let leads = |daemon: &&&DaemonStatus| daemon.role.as_deref() == Some("leader");
        let leader = answering.iter().filter(leads).max_by_key(|daemon| daemon.term);
        let followers = leader.iter().flat_map(|leader| &leader.followers).filter(|follower| follower.is_live);
        let heard_there = followers
            .filter(|follower| voters.contains(&follower.daemon))
            .filter(|follower| !answering.iter().any(|daemon| daemon.daemon == follower.daemon));
        let up = answering.iter().filter(able).count() + heard_there.count();
        let needed = voters.len() / 2 + 1;
        if up < needed {
            return self.error(
                about,
                format!(
                    "no quorum: {up} of {} voters can take part, {needed} are needed; writes and linearizable reads wait",
                    voters.len()
                ),
                &format!("{QUORUM_GONE}; {}", takeover(region)),
            );
        }
        let leaders: Vec<&&DaemonStatus> = answering.iter().filter(leads).collect();
        let newest_term = answering.iter().filter_map(|daemon| daemon.term).max();
        match leaders.as_slice() {
            [] => self.error(
                about,
                "no leader: its daemons answer, and none of them leads".to_owned(),
                &format!("{NO_LEADER}; {}", takeover(region)),
            ),
            [leader] if leader.term < newest_term => self.error(
                about,
                format!(
                    "{} leads in a term that others have left: an election is under way, or it hears nobody",
                    leader.name
                ),
                "wait a second; if it stays so, look at the links between its daemons below",
            ),
            [leader] if leader.leader.is_none() => self.error(
                about,
                format!("{} leads, and no majority answers it: writes and linearizable reads wait", leader.name),
                &format!("look at the links between its daemons below; {}", takeover(region)),
            ),
            [_] => {
                self.agreement(&about, &answering);
                self.evenness(about, voters.len());
            }
            several => {
                let names: Vec<&str> = several.iter().map(|daemon| daemon.name.as_str()).collect();
                self.warning(
                    about,
                    format!("{} say that they lead: only the one with the newest term can write", names.join(" and ")),
                    "ask again; if it stays so, the links between them are down",
                );
            }
        }
    }

    /// A takeover loses what the standby lacks.
    fn standbys(&mut self, region: &RegionStatus) {
        for standby in &region.standbys {
            let about = format!("region {}", region.region);
            let its = format!("its standby {} at site {}", standby.name, standby.site);
            if !standby.up {
                self.warning(
                    about,
                    format!("{its} is down or cut off: a takeover there would lose the writes since then"),
                    "start it, or mend the network between the sites; it catches up by itself",
                );
            } else if let Some(lag_ms) = standby.lag_ms.filter(|lag_ms| *lag_ms > STANDBY_LAG_MS) {
                self.warning(
                    about,
                    format!("{its} is {} behind: a takeover there would lose the writes of that time", span(lag_ms)),
                    "it catches up by itself; if the time grows, look at its disk and at the link between the sites",
                );
            } else if let Some(lag) = standby.lag.filter(|lag| *lag > STANDBY_LAG_ENTRIES) {
                self.warning(
                    about,
                    format!("{its} is {lag} entries behind: a takeover there would lose them"),
                    "it catches up by itself; if the number grows, look at its disk and at the link between the sites",
                );
            }
        }
    }

    /// An even number of voters tolerates no more failures than one voter fewer.
    fn evenness(&mut self, about: String, voters: usize) {
        if voters == 0 || !voters.is_multiple_of(2) {
            return;
        }
        let bears = match voters / 2 - 1 {
            0 => "the loss of one stops the region".to_owned(),
            losses => format!("the loss of {} stops the region, as with {}", losses + 1, voters - 1),
        };
        self.warning(
            about,
            format!("it has {voters} voters: {bears}"),
            "give it one more: `hanse drain NAME --undo`, `hanse members promote NAME`, or `hanse token create` for another daemon",
        );
    }

    /// Reports the result of the leader's replica comparison.
    fn states(&mut self, region: &RegionStatus) {
        let comparisons = region.daemons.iter().filter_map(|daemon| daemon.comparison.as_ref());
        let Some(last) = comparisons.max_by_key(|comparison| comparison.index) else { return };
        let has_majority = last.compared.iter().any(|daemon| !last.differing.contains(daemon));
        for DaemonStatus { name, .. } in region.daemons.iter().filter(|daemon| last.differing.contains(&daemon.daemon))
        {
            let remedy = if has_majority {
                format!("stop it and keep its directory, type `hanse members remove {name}`, and let it join anew")
            } else {
                "no majority agrees: start the missing daemons, or back each one up, compare them, and remove the wrong one".to_owned()
            };
            self.error(
                format!("daemon {name}"),
                "its state differs from that of the other replicas".to_owned(),
                &remedy,
            );
        }
    }

    fn parcels(&mut self, region: &RegionStatus) {
        let name = &region.region;
        for id in region.newest().iter().flat_map(|daemon| &daemon.tree).flat_map(|tree| &tree.parcels) {
            self.warning(
                format!("region {name}"),
                format!(
                    "it keeps a parcel of workspace {id}, which has moved away: it may be the only copy of the objects"
                ),
                &format!("save and drop it: hanse backup parcel {id} --region {name} --to FILE --drop"),
            );
        }
    }

    fn partings(&mut self, region: &RegionStatus) {
        let all = || region.daemons.iter().flat_map(|daemon| &daemon.tree).flat_map(|tree| &tree.partings);
        for parting in all().filter(|one| !all().any(|later| later.group == one.group && later.at_ms > one.at_ms)) {
            let about = format!("region {}", region.region);
            let what = format!(
                "it has lost changes that region {} had seen, as when its machines are put back",
                parting.group
            );
            if parting.healed {
                let ago = span(self.now_ms.saturating_sub(parting.at_ms));
                self.warning(about, format!("{what}; the trees were joined {ago} ago"), "look for workspaces with the condition ContentLost, and restart its clients: see docs/operate/backup.md");
            } else {
                self.error(
                    about,
                    what,
                    "their trees differ: finalize this region's upgrade, and they join by themselves",
                );
            }
        }
    }

    /// Replicas that hold the same changes must show the same tree.
    fn agreement(&mut self, about: &str, answering: &[&DaemonStatus]) {
        let trees: Vec<(&str, &TreeStatus)> = answering
            .iter()
            .filter_map(|daemon| {
                Some((daemon.name.as_str(), daemon.tree.as_ref().filter(|tree| !tree.digest.is_empty())?))
            })
            .collect();
        for (position, (name, tree)) in trees.iter().enumerate() {
            let other = trees[..position].iter().find(|(_, other)| other.heads == tree.heads);
            if let Some((other, _)) = other.filter(|(_, other)| other.digest != tree.digest) {
                self.error(
                    about.to_owned(),
                    format!("{other} and {name} hold the same changes and show different trees"),
                    "stop one of them, keep its directory, and report it: this is a bug or a broken machine",
                );
            }
        }
    }

    fn daemon(&mut self, daemon: &DaemonStatus, region: &RegionStatus) {
        let about = format!("daemon {}", daemon.name);
        if !daemon.reachable {
            let why = daemon.error.clone().unwrap_or_else(|| "it gives no answer".to_owned());
            return self.error(about, format!("it does not answer: {why}"), "look whether it runs, and at its log");
        }
        if let Some(failure) = &daemon.failure {
            self.error(
                about.clone(),
                format!("its group has stopped for good: {failure}"),
                "look at its log and its disk, then start it again; the others go on while they are a majority",
            );
        } else if daemon.engine_responds == Some(false) && daemon.disk.as_deref() != Some("stalled") {
            self.error(
                about.clone(),
                "it answers, but its group does not move".to_owned(),
                "its watchdog ends it within 15 s; if it stays so, end it by hand and report it with `hanse debug`",
            );
        }
        if daemon.drained {
            self.warning(
                about.clone(),
                "it is drained: it neither votes nor leads".to_owned(),
                &format!("when its maintenance is over, type: hanse drain {} --undo", daemon.name),
            );
        }
        self.disk(&about, daemon);
        self.findings.extend(memory::finding(&about, daemon));
        self.clock(&about, daemon);
        self.certificates(&about, daemon);
        for error in &daemon.credential_errors {
            self.warning(
                about.clone(),
                error.clone(),
                "correct the file: its last good content stays in force, but the daemon would not start with it",
            );
        }
        for follower in daemon.followers.iter().filter(|follower| follower.lag > LAG_ENTRIES) {
            self.warning(
                about.clone(),
                with_names(&format!("daemon {} lags {} entries behind it", follower.daemon, follower.lag), |id| {
                    Some(&region.daemons.iter().find(|other| other.daemon == id.0)?.name)
                }),
                "it catches up by itself; if the number grows, look at that daemon's disk and link",
            );
        }
    }

    /// Every daemon of a region must have a key before one of them signs with it.
    fn service_account_keys(&mut self, region: &RegionStatus) {
        let daemons = region.daemons.iter().filter(|daemon| !daemon.service_account_keys.is_empty());
        for daemon in daemons.clone() {
            let lacks = |key| !daemon.service_account_keys.contains(key);
            if let Some(other) = daemons.clone().find(|other| other.service_account_keys.iter().any(lacks)) {
                self.warning(
                    format!("daemon {}", daemon.name),
                    format!(
                        "it lacks a key of service accounts that {} has, and refuses what that key signs",
                        other.name
                    ),
                    "give all daemons of the region the same service_account_key before the next step of a rotation",
                );
            }
        }
    }

    fn disk(&mut self, about: &str, daemon: &DaemonStatus) {
        let free = daemon.disk_free_bytes.map_or_else(|| "little".to_owned(), |bytes| format!("{} MiB", bytes >> 20));
        match daemon.disk.as_deref() {
            Some("stalled") => self.error(
                about.to_owned(),
                "the disk of its log does not answer: it takes no part in its group until it does".to_owned(),
                "look at the device (dmesg, the provider's console); move the daemon if it does not recover",
            ),
            Some("full") => self.error(
                about.to_owned(),
                format!("its disk is full ({free} free): it takes no entries"),
                "make room on its disk; it goes on by itself",
            ),
            _ if daemon.disk_low => self.warning(
                about.to_owned(),
                format!("its disk is nearly full ({free} free): what makes the state larger is refused with 507"),
                "make room on its disk, or delete what is not needed; it goes on by itself",
            ),
            _ => {}
        }
    }

    fn clock(&mut self, about: &str, daemon: &DaemonStatus) {
        let Some(skew) = daemon.skew_ms.filter(|skew| skew.unsigned_abs() > SKEW_MS) else { return };
        let (seconds, way) = (skew.unsigned_abs() as f64 / 1000.0, if skew > 0 { "ahead of" } else { "behind" });
        self.warning(
            about.to_owned(),
            format!("its clock is {seconds:.1} s {way} the asked daemon's"),
            "correct the time of both machines (chrony, systemd-timesyncd): tokens and certificates are judged by it",
        );
    }

    fn certificates(&mut self, about: &str, daemon: &DaemonStatus) {
        if let Some(why) = &daemon.certificate_error {
            self.warning(
                about.to_owned(),
                format!("its certificate for peers is not renewed, or not for much longer: {why}"),
                "correct that; for an authority that ends, see \"An authority that ends\" in docs/operate/members.md",
            );
        }
        for certificate in &daemon.certificates {
            let life = certificate.not_after_ms.saturating_sub(certificate.not_before_ms);
            let left = certificate.not_after_ms.saturating_sub(self.now_ms);
            let (purpose, left_text) = (&certificate.purpose, span(left));
            let remedy = if purpose == "peers" {
                "the daemon renews it by itself: look at its log for why it has not"
            } else {
                "put a new one and its key in the place of the old: they are taken up within seconds, or, where systemd gives \
                 the daemon its key, when it is started again"
            };
            if let Some(why) = &certificate.error {
                self.error(
                    about.to_owned(),
                    format!("its new certificate for {purpose} cannot be used, and the last one is shown: {why}"),
                    "put a certificate and a key there that fit together; where systemd gives the daemon its key, start it again",
                );
            }
            if let Some(address) = &certificate.unnamed {
                self.warning(
                    about.to_owned(),
                    format!(
                        "its certificate for {purpose} does not name {address}: clients that reach it there refuse it"
                    ),
                    "put a certificate that names the address, and its key, in the place of the old",
                );
            }
            if left == 0 {
                self.error(about.to_owned(), format!("its certificate for {purpose} has expired"), remedy);
            } else if left < life / EXPIRY_SHARE {
                self.warning(about.to_owned(), format!("its certificate for {purpose} ends in {left_text}"), remedy);
            }
        }
    }

    /// Checks the region's copies of other regions' publications, on the daemon with the highest applied index: a
    /// region with full disks may have no leader.
    fn copies(&mut self, region: &RegionStatus, regions: &[RegionStatus]) {
        let newest = region.newest();
        for copy in newest.iter().flat_map(|daemon| &daemon.tree).flat_map(|tree| &tree.copies) {
            let about = format!("region {}", region.region);
            let its = format!("its copy of the access rules of region {}", copy.group);
            let is_away = regions.iter().any(|other| other.group == copy.group && !other.reachable);
            if is_away || copy.age_ms > copy.age_ms_max {
                self.warning(
                    about.clone(),
                    format!("{its} is {} old, the limit is {}", span(copy.age_ms), span(copy.age_ms_max)),
                    if copy.ends_users { USERS_END } else { GRANTS_END },
                );
            } else if copy.lag_ms > COPY_LAG_MS {
                self.warning(
                    about.clone(),
                    format!("{its} is {} behind: requests wait for that region's decision, and its new exports are unknown here", span(copy.lag_ms)),
                    "it catches up by itself after a burst; if the time grows, look at this region's disks and at its leader's log",
                );
            }
            if copy.left_out > 0 {
                let such =
                    copy.left_out_of.as_ref().map(|path| format!(", as of workspace {path}")).unwrap_or_default();
                self.error(
                    about,
                    format!("{its} is full: it lacks {} objects{such}, and exports that need them do not work here", copy.left_out),
                    "delete large schemas or roles in that region, or make room on this region's disks; the copy then completes itself",
                );
            }
        }
    }

    /// Checks how far the region's leader lags behind other regions' parts of the tree.
    fn tree(&mut self, region: &RegionStatus, regions: &[RegionStatus]) {
        let leader = region.daemons.iter().find(|daemon| daemon.role.as_deref() == Some("leader"));
        let Some((leader, tree)) = leader.and_then(|leader| Some((leader, leader.tree.as_ref()?))) else { return };
        for (group, rows) in &tree.ignored_rows {
            self.warning(
                format!("region {}", region.region),
                format!("it ignores {rows} rows of region {group} that claim the ids of other regions' workspaces"),
                "if that region was removed, and a restore has undone that, remove it again; otherwise it is broken or \
                 compromised: compare `hanse tree -o wide` of all regions, and look at its machines",
            );
        }
        for lag in &tree.lag {
            let is_there = regions.iter().any(|other| other.group == lag.group && other.reachable);
            let about = format!("region {}", region.region);
            match lag.behind {
                None if is_there => {
                    let since =
                        lag.last_contact_ms.map_or("since it leads".to_owned(), |ms| format!("for {}", span(ms)));
                    self.warning(
                        about,
                        format!("{} has not heard of the tree of region {} {since}", leader.name, lag.group),
                        "look at the links between the two regions; what one sees of the other is old meanwhile",
                    );
                }
                Some(behind) if behind > BEHIND_CHANGES => self.warning(
                    about,
                    format!("{} is {behind} changes behind the tree of region {}", leader.name, lag.group),
                    "it catches up by itself; if the number grows, the region is slow to write",
                ),
                _ => {}
            }
        }
    }

    /// Reports pairs of daemons that are both reachable from here but lack a link in one or both directions.
    fn links(&mut self, regions: &[RegionStatus]) {
        let daemons: Vec<&DaemonStatus> =
            regions.iter().flat_map(|region| &region.daemons).filter(|daemon| daemon.reachable).collect();
        for (at, one) in daemons.iter().enumerate() {
            for other in &daemons[at + 1..] {
                let state = |from: &DaemonStatus, to: &DaemonStatus| {
                    from.links
                        .iter()
                        .find(|link| link.daemon == to.daemon)
                        .map(|link| (link.state.clone(), link.why.clone()))
                };
                let (Some(there), Some(back)) = (state(one, other), state(other, one)) else { continue };
                let about = format!("link {} - {}", one.name, other.name);
                match (there.0.as_str(), back.0.as_str()) {
                    ("down", "down") => {
                        let why = there.1.or(back.1).unwrap_or_else(|| "no dial succeeds".to_owned());
                        self.error(
                            about,
                            format!("there is no link between them: {why}"),
                            "look at the network and the firewall between the two, UDP in both directions",
                        );
                    }
                    ("down", "connected") | ("connected", "down") => {
                        let (hears, deaf) = if there.0 == "connected" { (one, other) } else { (other, one) };
                        self.error(
                            about,
                            format!(
                                "it is up one way only: {} has a link to {}, which has none back",
                                hears.name, deaf.name
                            ),
                            "packets are lost in one direction: look at routes and firewalls of both",
                        );
                    }
                    _ => {}
                }
            }
        }
    }

    /// A region writes no newer format than all of its members read.
    fn formats(&mut self, region: &RegionStatus) {
        for daemon in region.daemons.iter().filter(|daemon| daemon.holds_upgrade) {
            self.warning(
                format!("daemon {}", daemon.name),
                "it holds the upgrade: its region keeps the old format".to_owned(),
                "to finalize, remove `hold-upgrade` beside its configuration",
            );
        }
        let answering = region.daemons.iter().filter(|daemon| daemon.reachable);
        let reads: Vec<(u8, &str)> =
            answering.map(|daemon| (daemon.reads_format.unwrap_or(format::FIRST), &*daemon.name)).collect();
        let (Some((oldest, _)), Some((newest, _))) = (reads.iter().min(), reads.iter().max()) else { return };
        if oldest < newest {
            let old: Vec<&str> = reads.iter().filter(|(read, _)| read == oldest).map(|(_, name)| *name).collect();
            self.warning(
                format!("region {}", region.region),
                format!(
                    "it writes format {oldest}, and not {newest}, because these read no newer one: {}",
                    old.join(", ")
                ),
                "finish the upgrade: install the newest version of hansed on all of its daemons",
            );
        }
    }

    fn versions(&mut self, regions: &[RegionStatus]) {
        let mut versions: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for daemon in regions.iter().flat_map(|region| &region.daemons) {
            if let Some(version) = &daemon.version {
                versions.entry(version).or_default().push(&daemon.name);
            }
        }
        if versions.len() > 1 {
            let told: Vec<String> =
                versions.iter().map(|(version, names)| format!("{version} on {}", names.join(", "))).collect();
            self.warning(
                "federation".to_owned(),
                format!("versions differ: {}", told.join("; ")),
                "finish the upgrade",
            );
        }
    }
}

/// The last resort for a region that cannot write, and of which a daemon is left.
fn takeover(region: &RegionStatus) -> String {
    format!(
        "if most of its voters are lost for good, type `hanse region takeover {}` at a daemon of it that is left",
        region.region
    )
}

/// Formats a duration in the most readable unit.
pub(super) fn span(ms: u64) -> String {
    match ms / 1000 {
        seconds @ 0..=119 => format!("{seconds} s"),
        seconds @ 120..=7_199 => format!("{} min", seconds / 60),
        seconds @ 7_200..=172_799 => format!("{} h", seconds / 3_600),
        seconds => format!("{} days", seconds / 86_400),
    }
}

/// The remedy when no daemon of a region responds.
const REGION_GONE: &str = "start its daemons, or mend the network between the regions; other regions go on meanwhile; if all of its \
                           daemons are lost for good, follow docs/operate/disaster.md";
/// The remedy when too few voters of a region respond.
const QUORUM_GONE: &str = "start the daemons that do not answer: nothing acknowledged is lost then";
/// The remedy when enough voters respond, and none leads.
const NO_LEADER: &str = "wait a second for the election; if it stays so, look at the links between its daemons below";
/// A standby that has lacked an entry for longer is reported.
const STANDBY_LAG_MS: u64 = 10_000;
/// A standby that lags by more entries is reported.
const STANDBY_LAG_ENTRIES: u64 = 1_000;
/// A follower that lags by more entries is reported.
const LAG_ENTRIES: u64 = 10_000;
/// A leader that lags behind another region's tree by more changes is reported.
const BEHIND_CHANGES: u64 = 1_000;
/// A copy that has lacked a change for longer is reported.
const COPY_LAG_MS: u64 = 3_000;
/// A larger clock skew is reported. The round-trip time does not count as skew.
const SKEW_MS: u64 = 1_000;
/// A certificate with less than 1/n of its lifetime left should have been renewed.
const EXPIRY_SHARE: u64 = 5;

#[cfg(test)]
mod tests {
    use super::findings;
    use crate::status::{
        CertificateStatus, DaemonStatus, Finding, Follower, Lag, LinkStatus, RegionStatus, Severity, Standby,
        TreeStatus,
    };

    const NOW: u64 = 1_800_000_000_000;

    fn link(daemon: u64, state: &str) -> LinkStatus {
        LinkStatus {
            daemon,
            region: None,
            state: state.to_owned(),
            rtt_us: None,
            why: (state == "down").then(|| "timed out".into()),
            not_a_member: false,
        }
    }

    /// Three daemons of `eu` of which the first leads, and one of `us`. All is well.
    fn regions() -> Vec<RegionStatus> {
        let daemon = |name: &str, id: u64, role: &str, voters: &[u64]| DaemonStatus {
            name: name.to_owned(),
            daemon: id,
            version: Some("1".to_owned()),
            reachable: true,
            role: Some(role.to_owned()),
            leader: voters.first().copied(),
            term: Some(3),
            applied: Some(10),
            tree: Some(TreeStatus { digest: "d".to_owned(), ..TreeStatus::default() }),
            links: [1, 2, 3, 4]
                .into_iter()
                .filter(|other| *other != id)
                .map(|other| link(other, "connected"))
                .collect(),
            skew_ms: Some(3),
            disk: Some("working".to_owned()),
            engine_responds: Some(true),
            voters: voters.to_vec(),
            certificates: vec![CertificateStatus {
                purpose: "peers".to_owned(),
                not_before_ms: NOW - 1000,
                not_after_ms: NOW + 1_000_000,
                error: None,
                unnamed: None,
            }],
            ..DaemonStatus::default()
        };
        let region = |name: &str, daemons: Vec<DaemonStatus>| RegionStatus {
            region: name.to_owned(),
            group: name.to_owned(),
            reachable: true,
            daemons,
            ..RegionStatus::default()
        };
        let eu = [1, 2, 3];
        vec![
            region(
                "eu",
                vec![
                    daemon("eu-1", 1, "leader", &eu),
                    daemon("eu-2", 2, "follower", &eu),
                    daemon("eu-3", 3, "follower", &eu),
                ],
            ),
            region("us", vec![daemon("us-1", 4, "leader", &[4])]),
        ]
    }

    fn dead(daemon: &mut DaemonStatus) {
        *daemon = DaemonStatus {
            name: daemon.name.clone(),
            daemon: daemon.daemon,
            error: Some("timed out".to_owned()),
            ..DaemonStatus::default()
        };
    }

    fn found(change: impl FnOnce(&mut [RegionStatus])) -> Vec<Finding> {
        let mut regions = regions();
        change(&mut regions);
        findings(&regions, NOW)
    }

    /// Applies one change to a healthy federation and checks each finding's severity, subject and part of its text.
    fn check(change: impl FnOnce(&mut [RegionStatus]), expected: &[(Severity, &str, &str)]) {
        let found = found(change);
        let shown: Vec<String> =
            found.iter().map(|one| format!("{:?} {}: {}", one.severity, one.about, one.what)).collect();
        assert_eq!(found.len(), expected.len(), "{shown:#?}");
        for (one, (severity, about, words)) in found.iter().zip(expected) {
            assert!(one.severity == *severity && one.about == *about && one.what.contains(words), "{shown:#?}");
            assert!(!one.remedy.is_empty());
        }
    }

    #[test]
    fn where_all_is_well_nothing_is_said() {
        check(|_| {}, &[]);
    }

    #[test]
    fn the_parcel_of_root_is_saved_like_any_other() {
        let parcels = vec!["shop".to_owned(), "root".to_owned()];
        let found = found(|regions| regions[1].daemons[0].tree.as_mut().unwrap().parcels = parcels);
        for command in ["parcel shop --region us --to FILE --drop", "parcel root --region us --to FILE --drop"] {
            assert!(found.iter().any(|one| one.remedy.ends_with(command)), "{command}");
        }
    }

    #[test]
    fn groups_that_cannot_write_are_named() {
        let error = Severity::Error;
        check(|regions| dead(&mut regions[0].daemons[1]), &[(error, "daemon eu-2", "it does not answer: timed out")]);
        check(
            |regions| {
                dead(&mut regions[0].daemons[0]);
                dead(&mut regions[0].daemons[1]);
            },
            &[
                (error, "daemon eu-1", "does not answer"),
                (error, "daemon eu-2", "does not answer"),
                (error, "region eu", "no quorum: 1 of 3 voters can take part, 2 are needed"),
            ],
        );
        check(
            |regions| regions[0].daemons[0].role = Some("candidate".to_owned()),
            &[(error, "region eu", "no leader")],
        );
        check(
            |regions| regions[0].daemons[0].leader = None,
            &[(error, "region eu", "eu-1 leads, and no majority answers it")],
        );
        check(
            |regions| regions[0].daemons[1].term = Some(9),
            &[(error, "region eu", "eu-1 leads in a term that others have left")],
        );
        check(
            |regions| {
                regions[1].reachable = false;
                dead(&mut regions[1].daemons[0]);
            },
            &[(error, "daemon us-1", "does not answer"), (error, "region us", "unavailable, not lost")],
        );
        check(
            |regions| regions[0].daemons[1].tree.as_mut().unwrap().digest = "other".to_owned(),
            &[(error, "region eu", "eu-1 and eu-2 hold the same changes and show different trees")],
        );
        check(
            |regions| regions[0].daemons[1].role = Some("leader".to_owned()),
            &[(Severity::Warning, "region eu", "eu-1 and eu-2 say that they lead")],
        );
    }

    #[test]
    fn a_region_that_bears_fewer_losses_than_it_could_is_named() {
        let warning = Severity::Warning;
        let voting = |regions: &mut [RegionStatus], voters: &[u64]| {
            regions[0].daemons.iter_mut().for_each(|daemon| daemon.voters = voters.to_vec());
        };
        check(
            |regions| {
                voting(regions, &[1, 3]);
                regions[0].daemons[1].drained = true;
            },
            &[
                (warning, "daemon eu-2", "it is drained"),
                (warning, "region eu", "it has 2 voters: the loss of one stops the region"),
            ],
        );
        check(|regions| voting(regions, &[1]), &[]);
        check(
            |regions| {
                let fourth = DaemonStatus { name: "eu-4".to_owned(), daemon: 5, ..regions[0].daemons[2].clone() };
                regions[0].daemons.push(fourth);
                voting(regions, &[1, 2, 3, 5]);
            },
            &[(warning, "region eu", "it has 4 voters: the loss of 2 stops the region, as with 3")],
        );
    }

    #[test]
    fn daemons_in_trouble_are_named() {
        let (error, warning) = (Severity::Error, Severity::Warning);
        check(
            |regions| {
                regions[0].daemons[1].disk = Some("stalled".to_owned());
                regions[0].daemons[1].engine_responds = Some(false);
            },
            &[(error, "daemon eu-2", "the disk of its log does not answer")],
        );
        check(
            |regions| regions[0].daemons[1].engine_responds = Some(false),
            &[(error, "daemon eu-2", "it answers, but its group does not move")],
        );
        check(
            |regions| regions[0].daemons[1].failure = Some("EIO".to_owned()),
            &[(error, "daemon eu-2", "its group has stopped for good: EIO")],
        );
        check(
            |regions| {
                regions[0].daemons[1].disk = Some("full".to_owned());
                regions[0].daemons[1].disk_free_bytes = Some(7 << 20);
                regions[0].daemons[1].disk_low = true;
            },
            &[(error, "daemon eu-2", "its disk is full (7 MiB free)")],
        );
        check(|regions| regions[0].daemons[1].disk_low = true, &[(warning, "daemon eu-2", "nearly full")]);
        check(
            |regions| {
                regions[0].daemons[0].followers =
                    vec![Follower { daemon: 3, lag: 20_000, lag_ms: None, heard_ms: None, is_live: false }]
            },
            &[(warning, "daemon eu-1", "eu-3 lags 20000 entries behind it")],
        );
        check(
            |regions| regions[0].daemons[1].skew_ms = Some(-4200),
            &[(warning, "daemon eu-2", "its clock is 4.2 s behind")],
        );
        check(
            |regions| regions[0].daemons[1].certificates[0].not_after_ms = NOW - 1,
            &[(error, "daemon eu-2", "its certificate for peers has expired")],
        );
        check(
            |regions| regions[0].daemons[1].certificates[0].not_before_ms = NOW - 10_000_000,
            &[(warning, "daemon eu-2", "its certificate for peers ends in 16 min")],
        );
        check(
            |regions| {
                regions[0].daemons[1].certificate_error = Some("the region's authority ends in 59 days".to_owned())
            },
            &[(warning, "daemon eu-2", "not for much longer: the region's authority ends")],
        );
        check(
            |regions| regions[0].daemons[1].certificates[0].error = Some("another key".to_owned()),
            &[(error, "daemon eu-2", "cannot be used, and the last one is shown: another key")],
        );
        check(
            |regions| regions[1].daemons[0].version = Some("2".to_owned()),
            &[(warning, "federation", "versions differ: 1 on eu-1, eu-2, eu-3; 2 on us-1")],
        );
    }

    #[test]
    fn a_region_whose_leader_hears_a_majority_has_a_quorum_whoever_is_heard_from_here() {
        let error = Severity::Error;
        check(
            |regions| {
                let live = |daemon| Follower { daemon, lag: 0, lag_ms: None, heard_ms: Some(1), is_live: true };
                regions[0].daemons[0].followers = vec![live(2), live(3)];
                dead(&mut regions[0].daemons[1]);
                dead(&mut regions[0].daemons[2]);
            },
            &[(error, "daemon eu-2", "does not answer"), (error, "daemon eu-3", "does not answer")],
        );
    }

    #[test]
    fn a_standby_that_is_down_or_far_behind_is_named() {
        let standby = |up, lag| {
            vec![Standby {
                name: "eu-3".to_owned(),
                site: "us".to_owned(),
                up,
                lag: Some(lag),
                lag_ms: None,
                heard_ms: None,
            }]
        };
        check(|regions| regions[0].standbys = standby(true, 1_000), &[]);
        check(
            |regions| regions[0].standbys = standby(true, 1_001),
            &[(Severity::Warning, "region eu", "eu-3 at site us is 1001 entries behind")],
        );
        check(
            |regions| regions[0].standbys = vec![Standby { lag_ms: Some(40_000), ..standby(true, 2).remove(0) }],
            &[(Severity::Warning, "region eu", "eu-3 at site us is 40 s behind")],
        );
        check(
            |regions| regions[0].standbys = standby(false, 0),
            &[(Severity::Warning, "region eu", "eu-3 at site us is down")],
        );
    }

    #[test]
    fn a_takeover_is_the_remedy_only_while_a_daemon_is_left() {
        let remedy = |lost: usize| {
            let found = found(|regions| {
                regions[0].daemons[..lost].iter_mut().for_each(dead);
                regions[0].reachable = lost < 3;
            });
            found.into_iter().find(|one| one.about == "region eu").unwrap().remedy
        };
        assert!(remedy(2).contains("`hanse region takeover eu`"), "{}", remedy(2));
        assert!(remedy(3).contains("docs/operate/disaster.md") && !remedy(3).contains("takeover"), "{}", remedy(3));
    }

    #[test]
    fn a_stalled_disk_counts_as_a_voter_less() {
        check(
            |regions| {
                dead(&mut regions[0].daemons[2]);
                regions[0].daemons[1].disk = Some("stalled".to_owned());
            },
            &[
                (Severity::Error, "daemon eu-2", "the disk of its log does not answer"),
                (Severity::Error, "daemon eu-3", "does not answer"),
                (Severity::Error, "region eu", "no quorum: 1 of 3"),
            ],
        );
    }

    #[test]
    fn links_and_the_tree_are_looked_at_from_both_ends() {
        let set = |regions: &mut [RegionStatus], (from, to): (usize, u64), state: &str| {
            let links = &mut regions[0].daemons[from].links;
            links.retain(|link| link.daemon != to);
            links.push(link(to, state));
        };
        check(
            |regions| set(regions, (0, 2), "down"),
            &[(Severity::Error, "link eu-1 - eu-2", "eu-2 has a link to eu-1, which has none back")],
        );
        check(
            |regions| {
                set(regions, (0, 2), "down");
                set(regions, (1, 1), "down");
            },
            &[(Severity::Error, "link eu-1 - eu-2", "there is no link between them: timed out")],
        );
        check(|regions| set(regions, (0, 2), "dialing"), &[]);
        let lag = |behind| Lag { group: "us".to_owned(), behind, last_contact_ms: Some(90_000) };
        check(
            |regions| regions[0].daemons[0].tree.as_mut().unwrap().lag = vec![lag(None)],
            &[(Severity::Warning, "region eu", "eu-1 has not heard of the tree of region us for 90 s")],
        );
        check(
            |regions| regions[0].daemons[0].tree.as_mut().unwrap().lag = vec![lag(Some(5000))],
            &[(Severity::Warning, "region eu", "eu-1 is 5000 changes behind the tree of region us")],
        );
        check(|regions| regions[0].daemons[0].tree.as_mut().unwrap().lag = vec![lag(Some(3))], &[]);
    }
}
