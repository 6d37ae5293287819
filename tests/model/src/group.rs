//! What one region's group stores about the workspace, and the calls between groups.

/// An index into the regions.
pub(crate) type RegionId = u8;
pub(crate) const REGIONS: RegionId = 3;

/// A set of writes. The n-th acknowledged write is bit n - 1, and has revision n.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Writes(pub(crate) u8);

impl Writes {
    /// The revision of the last write.
    pub(crate) fn cursor(self) -> u32 {
        u8::BITS - self.0.leading_zeros()
    }

    /// This copy, with the page of `source` that follows its cursor.
    pub(crate) fn continued(self, source: Self) -> Self {
        Self(self.0 | (source.0 >> self.cursor() << self.cursor()))
    }
}

/// A group's latest row for the workspace. Epoch 0 stands for no row.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Row {
    pub(crate) epoch: u8,
    pub(crate) heir: Option<RegionId>,
}

/// A copy at the target, with the handover and the source's lineage that it belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Staged {
    pub(crate) epoch: u8,
    pub(crate) lineage: u8,
    pub(crate) writes: Writes,
}

/// A whole parcel at the target, which does not serve it yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Received {
    pub(crate) epoch: u8,
    pub(crate) source: RegionId,
    pub(crate) writes: Writes,
}

/// The replicated state of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Group {
    pub(crate) row: Row,
    /// The objects: served while the row names no heir, and a parcel afterwards.
    pub(crate) objects: Option<Writes>,
    /// The home from which the workspace arrived.
    pub(crate) previous: Option<RegionId>,
    pub(crate) offer: Option<RegionId>,
    pub(crate) staged: Option<Staged>,
    pub(crate) received: Option<Received>,
    pub(crate) revision: u8,
}

impl Group {
    pub(crate) fn serves(&self) -> bool {
        self.objects.is_some() && self.row.heir.is_none()
    }

    /// Whether all objects are here, served or in a parcel.
    pub(crate) fn holds(&self) -> bool {
        self.objects.is_some() || self.received.is_some()
    }

    /// The heir, while the parcel is here.
    pub(crate) fn parcel_for(&self) -> Option<RegionId> {
        self.objects.and(self.row.heir)
    }

    /// Becomes the owner.
    pub(crate) fn arrive(&mut self, epoch: u8, writes: Writes, previous: Option<RegionId>, revision: u8) {
        *self = Self {
            row: Row { epoch, heir: None },
            objects: Some(writes),
            previous,
            offer: None,
            staged: None,
            received: None,
            revision: self.revision.max(revision),
        };
    }
}

/// A call from a source to a target. It stands for every page that leads to `writes`, from any cursor.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Call {
    pub(crate) source: RegionId,
    pub(crate) target: RegionId,
    /// The epoch that the target is to get.
    pub(crate) epoch: u8,
    pub(crate) lineage: u8,
    pub(crate) writes: Writes,
    /// The source's last revision in `Arrive`; none in `Stage`.
    pub(crate) arrive: Option<u8>,
}
