//! Chooses the rows of one page of a tree that is given by its paths. The parent of a path is its nearest ancestor among
//! them.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;

/// The children that a parent gets on a page before the others have had as many.
const TURN: usize = 12;

/// The order of the tree: depth first, siblings by name, and orphans after all of `root`.
pub(super) fn order(one: &str, other: &str) -> Ordering {
    let is_orphan = |path: &str| path != "root" && !path.starts_with("root:");
    let rank = |byte: u8| if byte == b':' { 0 } else { byte };
    is_orphan(one).cmp(&is_orphan(other)).then_with(|| one.bytes().map(rank).cmp(other.bytes().map(rank)))
}

pub(super) fn is_below(path: &str, ancestor: &str) -> bool {
    path.strip_prefix(ancestor).is_some_and(|rest| rest.starts_with(':'))
}

/// A path of a page.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Row {
    pub(super) index: usize,
    /// The number of its ancestors on the page.
    pub(super) depth: usize,
}

pub(super) struct Outline<'a> {
    paths: Vec<&'a str>,
    /// For each path, the index after its last descendant.
    ends: Vec<usize>,
}

impl<'a> Outline<'a> {
    /// The paths must be in [`order`].
    pub(super) fn of(paths: Vec<&'a str>) -> Self {
        let (mut ends, mut open) = (vec![paths.len(); paths.len()], Vec::new());
        for (index, path) in paths.iter().enumerate() {
            while let Some(closed) = open.pop_if(|&mut above| !is_below(path, paths[above])) {
                ends[closed] = index;
            }
            open.push(index);
        }
        Self { paths, ends }
    }

    pub(super) fn descendants(&self, index: usize) -> usize {
        self.ends[index] - index - 1
    }

    pub(super) fn children(&self, index: usize) -> impl Iterator<Item = usize> {
        self.siblings(index + 1, self.ends[index])
    }

    /// The paths without an ancestor.
    pub(super) fn tops(&self) -> impl Iterator<Item = usize> {
        self.siblings(0, self.paths.len())
    }

    fn siblings(&self, first: usize, end: usize) -> impl Iterator<Item = usize> {
        let within = move |index: usize| (index < end).then_some(index);
        std::iter::successors(within(first), move |&index| within(self.ends[index]))
    }

    /// The first of these indices after a path, and the last path among them if more follow.
    pub(super) fn slice<'b>(&self, indices: &'b [usize], after: &str, limit: usize) -> (&'b [usize], Option<&'a str>) {
        let is_past = |&index: &usize| !after.is_empty() && order(self.paths[index], after).is_le();
        let later = &indices[indices.partition_point(is_past)..];
        let (page, rest) = later.split_at(limit.min(later.len()));
        (page, page.last().filter(|_| !rest.is_empty()).map(|&index| self.paths[index]))
    }

    /// A [`Self::slice`] of the tops. Their descendants fill what is left of the limit, level by level. The parents take
    /// turns of a few children, so that a large family hides neither its neighbours' children nor deeper levels.
    pub(super) fn page(&self, after: &str, limit: usize) -> (Vec<Row>, Option<&'a str>) {
        let tops: Vec<usize> = self.tops().collect();
        let (tops, last) = self.slice(&tops, after, limit);
        let mut rows: Vec<Row> = tops.iter().map(|&index| Row { index, depth: 0 }).collect();
        // The child at `index`, unless its parent's descendants end there.
        let child = |rank: usize, depth: usize, index: usize, end: usize| {
            (index < end).then_some(Reverse((rank / TURN, depth, rank, index, end)))
        };
        let mut next: BinaryHeap<_> = tops.iter().filter_map(|&top| child(0, 1, top + 1, self.ends[top])).collect();
        while let Some(Reverse((_, depth, rank, index, end))) = next.pop().filter(|_| rows.len() < limit) {
            rows.push(Row { index, depth });
            next.extend(child(rank + 1, depth, self.ends[index], end));
            next.extend(child(0, depth + 1, index + 1, self.ends[index]));
        }
        rows.sort_unstable();
        (rows, last)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn outline<'a>(paths: impl IntoIterator<Item = &'a str>) -> Outline<'a> {
        let mut paths = Vec::from_iter(paths);
        paths.sort_by(|one, other| order(one, other));
        Outline::of(paths)
    }

    #[test]
    fn parents_take_turns_and_orphans_come_last() {
        let tree = outline("a1 root root:a root:a:1 root:a:2 root:a:3 root:a:3:x root:a-b root:a-b:gap:1".split(' '));
        let shown =
            |limit| tree.page("", limit).0.iter().map(|row| (tree.paths[row.index], row.depth)).collect::<Vec<_>>();
        let six = [("root", 0), ("root:a", 1), ("root:a:1", 2), ("root:a-b", 1), ("root:a-b:gap:1", 2), ("a1", 0)];
        assert_eq!(shown(6), six);
        assert_eq!((shown(100).len(), tree.page("", 1).1, tree.page("root", 1).1), (9, Some("root"), None));
    }

    #[test]
    fn a_large_family_leaves_room_for_deeper_levels() {
        let many: Vec<String> = (100..200).map(|number| format!("root:a:{number}")).collect();
        let tree =
            outline(many.iter().map(String::as_str).chain(["root", "root:a", "root:b", "root:b:c", "root:b:c:d"]));
        let (rows, _) = tree.page("", 30);
        assert_eq!((rows.len(), tree.paths[rows[29].index]), (30, "root:b:c:d"));
    }

    proptest! {
        #[test]
        fn pages_have_each_top_once_and_every_row_below_its_parent(
            paths in prop::collection::btree_set("(root|a)(:(a|a-b|b|0)){0,4}", 0..60),
            limit in 1..20_usize,
        ) {
            let tree = outline(paths.iter().map(String::as_str));
            let ancestors = |path: &str| paths.iter().filter(|other| is_below(path, other)).count();
            let (mut after, mut tops) = (Some(""), Vec::new());
            while let Some(token) = after {
                let (rows, last) = tree.page(token, limit);
                prop_assert!(rows.len() == limit || rows.len() < limit && last.is_none());
                for row in &rows {
                    let path = tree.paths[row.index];
                    let shown = rows.iter().filter(|other| is_below(path, tree.paths[other.index])).count();
                    prop_assert_eq!([row.depth, shown], [ancestors(path); 2]);
                    prop_assert_eq!(tree.descendants(row.index), paths.iter().filter(|other| is_below(other, path)).count());
                    tops.extend((row.depth == 0).then_some(path));
                }
                after = last;
            }
            tops.sort_unstable();
            prop_assert_eq!(tops, paths.iter().filter(|path| ancestors(path) == 0).collect::<Vec<_>>());
        }
    }
}
