//! What holds in every state.

use stateright::Property;

use crate::Handover;
use crate::group::Group;
use crate::world::World;

/// A property of every state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Invariant {
    /// Among the newest lineages, at most one group serves the workspace.
    OneOwner,
    /// The owner holds exactly the acknowledged writes that were not lost in the region that acknowledged them.
    Writes,
    /// Some group holds the workspace, as owner or as a parcel. It may be a removed one.
    Held,
    /// After a notice, nothing is merged from an older lineage.
    Fence,
    /// The believed epoch never falls, and only an heir is believed.
    Belief,
    /// No group serves below a revision that a client has seen.
    Revisions,
    /// When faults end, one owner remains, no parcel, and the observer believes that owner. Only the removal of a
    /// region that holds the workspace can leave none. Steps without faults undo nothing, so they come to an end, and
    /// it is enough to look at the states that have none left.
    Ends,
}

impl Invariant {
    /// The name in the checker's discoveries.
    pub fn name(self) -> &'static str {
        match self {
            Self::OneOwner => "one owner",
            Self::Writes => "writes",
            Self::Held => "held",
            Self::Fence => "fence",
            Self::Belief => "belief",
            Self::Revisions => "revisions",
            Self::Ends => "ends",
        }
    }
}

pub(crate) fn properties() -> Vec<Property<Handover>> {
    let always = |invariant: Invariant, holds| Property::<Handover>::always(invariant.name(), holds);
    vec![
        always(Invariant::OneOwner, |_, world| owners(world).count() <= 1),
        always(Invariant::Writes, |_, world| owners(world).all(|owner| owner.objects == Some(world.expected))),
        always(Invariant::Held, |_, world| world.regions.iter().any(|region| region.group.holds())),
        always(Invariant::Fence, |_, world| !world.observer.merged_old_lineage),
        always(Invariant::Belief, |_, world| !world.observer.epoch_fell && believes_an_heir(world)),
        always(Invariant::Revisions, |_, world| owners(world).all(|owner| owner.revision >= world.writes)),
        always(Invariant::Ends, |model, world| has_ended(model, world) || world.makes_progress(model)),
    ]
}

fn owners(world: &World) -> impl Iterator<Item = &Group> {
    world.members().map(|id| &world.region(id).group).filter(|group| group.serves())
}

fn believes_an_heir(world: &World) -> bool {
    world.heirs[usize::from(world.observer.owner)] & (1 << world.observer.epoch) != 0
}

fn has_ended(model: &Handover, world: &World) -> bool {
    let mut holders = world.members().filter(|id| world.region(*id).group.objects.is_some());
    match (holders.next(), holders.next()) {
        (None, _) => world.removed.is_some_and(|id| world.region(id).group.objects.is_some()),
        (Some(id), None) => {
            let (group, observer) = (world.region(id).group, &world.observer);
            let believed = (observer.owner, observer.epoch, observer.forwards_to()) == (id, group.row.epoch, id);
            group.serves() && group.offer.is_none() && (believed || !model.bounds.observer)
        }
        (Some(_), Some(_)) => false,
    }
}
