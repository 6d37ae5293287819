//! A few seeds, quickly: no promise is broken, and a seed gives the same run each time.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::time::Duration;

use hanse_sim::plan::Shape;
use hanse_sim::run::run;
use hanse_sim::sites::Layout;

fn shape() -> Shape {
    Shape { chaos: Duration::from_secs(6), tenants: Some(false), ..Shape::default() }
}

/// Runs the seeds, and returns the sum of their `served`, and whether a consumer has read a cached object.
fn keep_all_promises(seeds: RangeInclusive<u64>) -> (usize, bool) {
    let (mut served, mut has_cache) = (0, false);
    for seed in seeds {
        let report = run(seed, &shape(), 0).expect("the simulation starts");
        assert_eq!(
            report.broken, None,
            "seed {seed}; again: cargo run --release -p hanse-sim -- run --seed {seed} --chaos 6 --tenants false"
        );
        assert!(report.acknowledged > 0, "seed {seed} shows something");
        served += report.served;
        has_cache |= report.verbs.contains_key("read a cached object");
    }
    (served, has_cache)
}

#[test]
fn the_first_seeds_break_no_promise() {
    keep_all_promises(1..=2);
}

#[test]
#[ignore = "slow: eight runs"]
fn no_seed_breaks_a_promise() {
    let (served, has_cache) = keep_all_promises(5..=12);
    assert!(served > 0, "some seed binds an export");
    assert!(has_cache, "some seed reads a cached resource");
}

#[test]
#[ignore = "slow: three runs"]
fn the_life_of_tenants_breaks_no_promise_and_repeats() {
    let (shape, mut verbs) = (Shape { tenants: Some(true), daemons: Some(1), ..shape() }, BTreeSet::new());
    for seed in [1, 11] {
        let report = run(seed, &shape, 0).unwrap();
        let again =
            format!("cargo run --release -p hanse-sim -- run --seed {seed} --chaos 6 --daemons 1 --tenants true");
        assert_eq!(report.broken, None, "seed {seed}; again: {again}");
        assert!(seed > 1 || run(seed, &shape, 0).unwrap().trace == report.trace, "two runs differ: {again} --twice");
        verbs.extend(report.verbs.into_keys());
    }
    let of_workspaces = [
        "delete",
        "move",
        "revoke",
        "restore a region",
        "read consumers' Secrets",
        "read as provider refused",
        "see consumers in the console",
    ];
    let of_people = ["add a user under a reused name", "remove a user", "a user gets in", "a user is refused"];
    let of_credentials = [
        "delete a service account",
        "take a role out of an aggregation",
        "narrow an aggregation rule",
        "replace a rule that excludes a label",
        "demand a label that a member has lost",
        "invite an agent again",
    ];
    let of_disasters = [
        "revoke a name everywhere",
        "restore root",
        "check the paths when a restored region begins to serve",
        "take lost users back",
        "restore a workspace as a drill",
        "revoke or delete in the drill of a region",
    ];
    for verb in of_workspaces.into_iter().chain(of_people).chain(of_credentials).chain(of_disasters) {
        assert!(verbs.contains(verb), "no seed does this: {verb}");
    }
}

#[test]
#[ignore = "slow: two runs"]
fn tenants_keep_their_names_and_refusals_when_a_standby_that_lags_takes_over() {
    let shape = Shape { tenants: Some(true), layout: Some(Layout::Standby), daemons: Some(1), ..shape() };
    let mut verbs = BTreeSet::new();
    for seed in 1..=2 {
        let report = run(seed, &shape, 0).unwrap();
        let again = format!("hanse-sim run --seed {seed} --chaos 6 --daemons 1 --tenants true --sites standby");
        assert_eq!(report.broken, None, "seed {seed}; again: {again}");
        verbs.extend(report.verbs.into_keys());
    }
    for verb in ["take over by a standby that lags", "check who holds each path", "revoke"] {
        assert!(verbs.contains(verb), "no seed does this: {verb}");
    }
}

#[test]
#[ignore = "slow: eight runs"]
fn a_seed_gives_the_same_run_each_time() {
    for seed in 1..=4 {
        let runs: Vec<_> = (0..2).map(|_| run(seed, &shape(), 0).unwrap()).collect();
        assert_eq!(runs[0].broken, None, "seed {seed}");
        assert_eq!((runs[0].trace, runs[0].events), (runs[1].trace, runs[1].events), "seed {seed}");
    }
}

/// Runs the seeds with several sites, and returns all that happened in any of them.
fn survive(layout: Layout, seeds: RangeInclusive<u64>) -> BTreeSet<&'static str> {
    let (shape, mut verbs) = (Shape { layout: Some(layout), ..shape() }, BTreeSet::new());
    for seed in seeds {
        let report = run(seed, &shape, 0).expect("the simulation starts");
        let sites = format!("{layout:?}").to_lowercase();
        let again = format!("cargo run --release -p hanse-sim -- run --seed {seed} --chaos 6 --sites {sites}");
        assert_eq!(report.broken, None, "seed {seed}; again: {again}");
        verbs.extend(report.verbs.into_keys());
    }
    verbs
}

#[test]
fn a_standby_takes_over_from_voters_that_still_run() {
    assert!(survive(Layout::Standby, 2..=2).contains("cut the voters from the standby"));
}

#[test]
#[ignore = "slow: four runs"]
fn a_stretched_region_loses_sites_and_breaks_no_promise() {
    assert!(survive(Layout::Stretched, 1..=4).contains("lose a site"));
}

#[test]
#[ignore = "slow: eight runs"]
fn no_takeover_breaks_a_promise_and_it_repeats() {
    let verbs = survive(Layout::Standby, 1..=6);
    for verb in ["kill the voters", "cut the voters off", "cut a region from the standby", "write kept", "write lost"] {
        assert!(verbs.contains(verb), "no seed has this: {verb}");
    }
    let trace = || run(1, &Shape { layout: Some(Layout::Standby), ..shape() }, 0).unwrap().trace;
    assert_eq!(trace(), trace());
}

/// Runs a seed with moves between regions, and returns what happened in it.
fn move_in(seed: u64, tenants: bool, layout: Option<Layout>) -> BTreeSet<&'static str> {
    let shape = Shape { moves: Some(true), tenants: Some(tenants), daemons: Some(1), layout, ..shape() };
    let report = run(seed, &shape, 0).expect("the simulation starts");
    let sites = if layout.is_some() { " --sites standby" } else { "" };
    let options = format!("--seed {seed} --chaos 6 --daemons 1 --moves true --tenants {tenants}{sites}");
    assert_eq!(report.broken, None, "again: cargo run --release -p hanse-sim -- run {options}");
    let verbs: BTreeSet<_> = report.verbs.into_keys().collect();
    assert!(verbs.iter().any(|verb| verb.ends_with("to another region")), "nothing moves: {options}");
    verbs
}

#[test]
fn a_workspace_moves_through_late_steps_and_a_takeover_of_its_source() {
    assert!(move_in(1, false, Some(Layout::Standby)).contains("take over a move's source"));
}

#[test]
#[ignore = "slow: two runs of tenants"]
fn tenants_move_and_are_restored_under_their_own_ids() {
    let verbs = &move_in(4, true, None) | &move_in(12, true, None);
    let of_credentials = [
        "end a bound token",
        "end a bound token after a move",
        "delete a namespace",
        "delete a workspace right after a revocation",
        "restore a workspace that has ended credentials",
    ];
    let of_workspaces = [
        "restore under its own id",
        "restore a source from during a move",
        "restore a target from during a move",
        "remove a lost region",
        "bequeath a tombstone",
        "forget a tombstone",
    ];
    for verb in of_workspaces.into_iter().chain(of_credentials) {
        assert!(verbs.contains(verb), "no seed does this: {verb}");
    }
}

#[test]
#[ignore = "slow: three runs"]
fn moves_break_no_promise_beside_clients_and_a_takeover_of_the_target() {
    move_in(1, false, None);
    for seed in [2, 4] {
        assert!(move_in(seed, false, Some(Layout::Standby)).contains("take over a move's target"));
    }
}

#[test]
fn clients_fill_budgets_and_never_pass_one() {
    let shape = Shape { budgets: Some(true), regions: Some(1), daemons: Some(3), ..shape() };
    let fills_one = |seed: u64| {
        let report = run(seed, &shape, 0).expect("the simulation starts");
        let options = format!("--seed {seed} --chaos 6 --regions 1 --daemons 3 --budgets true");
        assert_eq!(report.broken, None, "again: cargo run --release -p hanse-sim -- run {options}");
        ["write within a budget", "refused by a budget"].iter().all(|verb| report.verbs.contains_key(verb))
    };
    assert!((1..=4).any(fills_one), "no seed fills a budget");
}

/// With the deliberate bugs compiled in, each is found.
#[cfg(feature = "mutants")]
#[test]
fn each_deliberate_bug_is_found() {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_hanse-sim"));
    let status = command.args(["mutants", "--seeds", "200", "--chaos", "15"]).status().unwrap();
    assert!(status.success());
}
