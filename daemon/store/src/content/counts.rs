//! Per-resource counts of one logical cluster or namespace. Most have few resources and cost one allocation. With
//! thousands of resources, a change copies only one path of a persistent map.

use std::sync::Arc;

use hanse_base::id::Revision;
use imbl::OrdMap;

use super::Usage;

/// The maximum length of `Counts::Few`. A write copies up to this many counts.
const FEW_MAX: usize = 16;

/// The count of one resource in one logical cluster or namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Count {
    pub(super) resource: Arc<str>,
    pub(super) number: u64,
    /// The size of the objects' JSON; tracked for logical clusters only.
    pub(super) bytes: u64,
    /// Revision of the last event of the resource; kept for logical clusters only.
    pub(super) changed: Revision,
}

impl Count {
    pub(super) fn add(&mut self, other: &Self) {
        self.number += other.number;
        self.bytes += other.bytes;
        self.changed = self.changed.max(other.changed);
    }
}

/// Counts, sorted by resource. No count is zero.
#[derive(Debug, Clone)]
pub(super) enum Counts {
    Few(Arc<[Count]>),
    /// The counts and their sum.
    Many(Arc<(OrdMap<Arc<str>, Count>, Usage)>),
}

impl Default for Counts {
    fn default() -> Self {
        Self::Few(Arc::default())
    }
}

impl PartialEq for Counts {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other.iter())
    }
}

impl Eq for Counts {}

impl Counts {
    /// From counts that are sorted by resource.
    pub(super) fn of(mut sorted: impl Iterator<Item = Count>) -> Self {
        let mut counts = Self::Few(sorted.by_ref().take(FEW_MAX).collect());
        sorted.for_each(|count| counts.set(count));
        counts
    }

    pub(super) fn get(&self, resource: &str) -> Option<&Count> {
        match self {
            Self::Few(few) => few.get(position(few, resource).ok()?),
            Self::Many(many) => many.0.get(resource),
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Count> {
        let (few, many) = match self {
            Self::Few(few) => (&few[..], None),
            Self::Many(many) => (&[][..], Some(many.0.values())),
        };
        few.iter().chain(many.into_iter().flatten())
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::Few(few) => few.len(),
            Self::Many(many) => many.0.len(),
        }
    }

    pub(super) fn usage(&self) -> Usage {
        match self {
            Self::Few(few) => Usage {
                objects: few.iter().map(|count| count.number).sum(),
                bytes: few.iter().map(|count| count.bytes).sum(),
            },
            Self::Many(many) => many.1,
        }
    }

    /// Replaces the count of its resource. A count of zero objects removes the entry.
    pub(super) fn set(&mut self, count: Count) {
        let usage = self.usage();
        match self {
            Self::Few(few) => match (position(few, &count.resource), count.number) {
                (Ok(at), 0) => *few = few[..at].iter().chain(&few[at + 1..]).cloned().collect(),
                (Ok(at), _) => Arc::make_mut(few)[at] = count,
                (Err(_), 0) => {}
                (Err(at), _) if few.len() < FEW_MAX => {
                    *few = few[..at].iter().cloned().chain([count]).chain(few[at..].iter().cloned()).collect();
                }
                (Err(_), _) => {
                    let map = few.iter().map(|count| (Arc::clone(&count.resource), count.clone())).collect();
                    *self = Self::Many(Arc::new((map, usage)));
                    self.set(count);
                }
            },
            Self::Many(many) => {
                let (map, usage) = Arc::make_mut(many);
                let old = if count.number == 0 {
                    map.remove(&count.resource)
                } else {
                    usage.objects += count.number;
                    usage.bytes += count.bytes;
                    map.insert(Arc::clone(&count.resource), count)
                };
                if let Some(old) = old {
                    usage.objects -= old.number;
                    usage.bytes -= old.bytes;
                }
            }
        }
    }
}

fn position(counts: &[Count], resource: &str) -> Result<usize, usize> {
    counts.binary_search_by_key(&resource, |count| &count.resource)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use hanse_base::id::Revision;
    use proptest::collection::vec;

    use super::{Count, Counts, FEW_MAX, Usage};

    proptest::proptest! {
        #[test]
        fn few_and_many_are_a_map_with_a_sum(steps in vec((0..3 * FEW_MAX, 0..4_u64, 0..99_u64), 0..120)) {
            let (mut counts, mut model) = (Counts::default(), BTreeMap::new());
            for (resource, number, bytes) in steps {
                let resource = resource.to_string();
                let count = Count { resource: resource.as_str().into(), number, bytes, changed: Revision(bytes) };
                let (snapshot, seen) = (counts.clone(), model.clone());
                counts.set(count.clone());
                model.insert(resource.clone(), count);
                model.retain(|_, count| count.number > 0);
                assert!(counts.iter().eq(model.values()) && snapshot.iter().eq(seen.values()));
                assert_eq!((counts.len(), counts.get(&resource)), (model.len(), model.get(&resource)));
                let sum = |part: fn(&Count) -> u64| model.values().map(part).sum();
                assert_eq!(counts.usage(), Usage { objects: sum(|count| count.number), bytes: sum(|count| count.bytes) });
            }
        }
    }
}
