use std::collections::BTreeSet;

use stateright::{Checker, HasDiscoveries, Model};

use crate::{Bounds, Handover, Invariant, Mutant};

const fn with_writes(moves: u8, takeovers: u8, writes: u8) -> Bounds {
    Bounds { moves, takeovers, removal: true, writes, observer: false }
}

const fn with_observer(moves: u8, takeovers: u8) -> Bounds {
    Bounds { moves, takeovers, removal: true, writes: 0, observer: true }
}

fn assert_holds(bounds: Bounds) {
    let checker = Handover { bounds, mutant: None }.checker().finish_when(HasDiscoveries::Any).spawn_bfs().join();
    println!("{bounds:?}: {} states", checker.unique_state_count());
    let broken: Vec<_> = checker.discoveries().into_iter().map(|(name, path)| (name, path.into_actions())).collect();
    assert!(broken.is_empty(), "{broken:?}");
}

/// The bounds in `HANSE_MODEL_BOUNDS=MOVES,TAKEOVERS,WRITES`.
fn chosen() -> Option<[u8; 3]> {
    let text = std::env::var("HANSE_MODEL_BOUNDS").ok()?;
    let numbers: Vec<u8> = text.split(',').map(|number| number.parse().unwrap()).collect();
    Some(numbers.try_into().expect("HANSE_MODEL_BOUNDS is MOVES,TAKEOVERS,WRITES"))
}

#[test]
fn invariants_hold_with_writes() {
    for [moves, takeovers, writes] in chosen().map_or(vec![[3, 1, 1], [2, 2, 1], [2, 1, 2]], |bounds| vec![bounds]) {
        assert_holds(with_writes(moves, takeovers, writes));
    }
}

#[test]
fn invariants_hold_with_an_observer() {
    let [moves, takeovers, _] = chosen().unwrap_or([3, 2, 0]);
    assert_holds(with_observer(moves, takeovers));
}

#[test]
fn each_mutant_breaks_its_invariant() {
    let without_removal = |bounds| Bounds { removal: false, ..bounds };
    for (mutant, bounds, invariant) in [
        (Mutant::ArriveBeforeLeaveIsSettled, without_removal(with_writes(1, 1, 0)), Invariant::OneOwner),
        (Mutant::WithdrawAfterLeave, without_removal(with_writes(1, 0, 0)), Invariant::OneOwner),
        (Mutant::ArriveBeforeLeave, without_removal(with_writes(1, 0, 0)), Invariant::OneOwner),
        (Mutant::ArriveWithoutEpoch, without_removal(with_writes(1, 0, 1)), Invariant::Writes),
        (Mutant::OpenBeforeArriveIsSettled, without_removal(with_writes(1, 1, 0)), Invariant::Held),
        (Mutant::DropWithoutEpoch, without_removal(with_writes(3, 0, 0)), Invariant::Held),
        (Mutant::BelieveSourceAlone, without_removal(with_observer(1, 1)), Invariant::Ends),
        (Mutant::BelieveSourceAlone, without_removal(with_observer(1, 1)), Invariant::Belief),
        (Mutant::StageWithoutLineage, without_removal(with_writes(1, 1, 1)), Invariant::Writes),
        (Mutant::StageWithoutCursor, without_removal(with_writes(1, 1, 1)), Invariant::Writes),
        (Mutant::NoStageFromParcel, without_removal(with_writes(1, 1, 1)), Invariant::Ends),
        (Mutant::ArriveWithoutRevision, without_removal(with_writes(1, 0, 1)), Invariant::Revisions),
        (Mutant::LeaveBeforePreviousDrop, with_writes(2, 0, 0), Invariant::OneOwner),
        (Mutant::LeaveBeforePreviousDropIsSettled, with_writes(2, 1, 0), Invariant::OneOwner),
        (Mutant::ReclaimBeforeLeaveIsSettled, with_observer(1, 1), Invariant::Ends),
        (Mutant::ReclaimWithoutClock, with_writes(1, 0, 1), Invariant::Revisions),
        (Mutant::WaitForRemovedHeir, with_observer(2, 0), Invariant::Ends),
        (Mutant::IgnoreReturn, without_removal(with_observer(2, 0)), Invariant::Ends),
        (Mutant::MergeFromOldLineage, without_removal(with_observer(1, 1)), Invariant::Fence),
    ] {
        let wanted = HasDiscoveries::AnyOf(BTreeSet::from([invariant.name()]));
        let checker = Handover { bounds, mutant: Some(mutant) }.checker().finish_when(wanted).spawn_bfs().join();
        let path = checker.discovery(invariant.name());
        let path = path.unwrap_or_else(|| panic!("{mutant:?} does not break {invariant:?}"));
        println!("{mutant:?} breaks {invariant:?}: {:?}", path.into_actions());
    }
}
