//! The findings about what takes room without being a workspace of the region: moves that wait, and tombstones.

use hanse_store::tombstone::TOMBSTONE_BYTES;
use serde_json::Value;

use crate::status::{Finding, RegionStatus, Severity};

/// Tombstones are reported once they take this part of a daemon's memory.
const TOMBSTONES_DIVISOR: u64 = 32;

/// The findings of the region's daemon with the newest state.
pub(super) fn findings(region: &RegionStatus) -> Vec<Finding> {
    let Some((daemon, tree)) = region.newest().and_then(|daemon| Some((daemon, daemon.tree.as_ref()?))) else {
        return Vec::new();
    };
    let mut found: Vec<(String, String)> = tree.moves.iter().filter_map(waiting_for_room).collect();

    let bytes = tree.deleted_workspaces.saturating_mul(TOMBSTONE_BYTES);
    if daemon.memory_limit_bytes.is_some_and(|limit| bytes > limit / TOMBSTONES_DIVISOR) {
        found.push((
            format!(
                "the rows of {} deleted workspaces take {} MiB in each daemon",
                tree.deleted_workspaces,
                bytes >> 20
            ),
            "they go by themselves while all regions are up and upgraded: see docs/operate/budgets.md".to_owned(),
        ));
    }

    let about = format!("region {}", region.region);
    let finding = |(what, remedy)| Finding { severity: Severity::Warning, about: about.clone(), what, remedy };
    found.into_iter().map(finding).collect()
}

/// The description and the remedy of a move whose target refuses further objects.
fn waiting_for_room(report: &Value) -> Option<(String, String)> {
    let message = report["message"].as_str().filter(|message| message.contains("takes nothing more"))?;
    let (path, to) = (report["path"].as_str()?, report["to"].as_str()?);
    let [copied, total] = ["copiedBytes", "totalBytes"].map(|field| report[field].as_u64().unwrap_or(0) >> 20);
    Some((
        format!("the move of {path} to region {to} waits at {copied} of {total} MiB: {message}"),
        format!("make room in region {to}, or free what was copied: hanse ws move :{path} --cancel"),
    ))
}

#[cfg(test)]
mod tests {
    use hanse_base::id::GroupId;
    use hanse_store::home::HomeError;
    use serde_json::json;

    use super::findings;
    use crate::status::{DaemonStatus, RegionStatus, TreeStatus};

    fn found(tree: TreeStatus) -> Vec<String> {
        let daemon = DaemonStatus { tree: Some(tree), memory_limit_bytes: Some(512 << 20), ..DaemonStatus::default() };
        let region = RegionStatus { daemons: vec![daemon], ..RegionStatus::default() };
        findings(&region).into_iter().map(|finding| finding.what).collect()
    }

    #[test]
    fn a_move_is_named_while_its_target_is_full() {
        let full = HomeError::StorageFull { group: GroupId::new("us").unwrap(), why: "no memory".to_owned() };
        let report = |message: &str| json!({"path": "root:big", "to": "us", "copiedBytes": 9 << 20, "totalBytes": 30 << 20, "message": message});
        let all = found(TreeStatus { moves: vec![report(""), report(&full.to_string())], ..TreeStatus::default() });
        assert_eq!(all, [format!("the move of root:big to region us waits at 9 of 30 MiB: {full}")]);
    }

    #[test]
    fn many_tombstones_are_named() {
        let with = |deleted_workspaces| found(TreeStatus { deleted_workspaces, ..TreeStatus::default() });
        assert!(with(16_384).is_empty());
        assert_eq!(with(20_000), ["the rows of 20000 deleted workspaces take 19 MiB in each daemon"]);
    }
}
