//! Estimates the free memory that the allocator cannot return, because live objects share its pages.
//!
//! Deleting many small objects leaves such gaps, and new small objects fill them. The allocator does not report them.
//! So they are derived: what the state has shrunk by since its peak, less what the process has returned since then.

/// The state's last peak, and the memory of the process since.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Gaps {
    estimate_at_peak: u64,
    used_at_peak: u64,
    /// The highest estimate since the last deletion.
    estimate_max: u64,
    /// The lowest use since the last deletion, which takes memory, too. Memory that is taken afterwards opens no gap.
    pub(super) used_min: u64,
    /// The result.
    pub(super) bytes: u64,
}

impl Gaps {
    /// The gaps when the store estimates its state at `estimate` bytes, and the process uses `used`. A fall of the
    /// estimate by `deletion_min` counts as a deletion.
    pub(super) fn next(self, estimate: u64, used: u64, deletion_min: u64) -> Self {
        let (estimate_max, used_min) = match self.estimate_max.saturating_sub(estimate) >= deletion_min {
            true => (estimate, used),
            false => (self.estimate_max.max(estimate), self.used_min.min(used)),
        };
        // The estimate ignores shared text: half of an empty workspace, and nearly all of many exports of one schema.
        let estimate_at_peak = self.estimate_at_peak.min(estimate + 2 * self.used_at_peak);
        let freed = estimate_at_peak.saturating_sub(estimate) / 2;
        match freed.saturating_sub(self.used_at_peak.saturating_sub(used_min)) {
            0 => Self {
                estimate_at_peak: estimate,
                used_at_peak: used,
                estimate_max: estimate,
                used_min: used,
                bytes: 0,
            },
            bytes => Self { estimate_at_peak, estimate_max, used_min, bytes, ..self },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Gaps;

    #[test]
    fn gaps_are_what_was_freed_and_neither_returned_nor_used_again() {
        let mut gaps = Gaps::default();
        for (what, estimate, used, bytes) in [
            ("growth", 400, 220, 0),
            ("a deletion", 0, 220, 200),
            ("the allocator returns a part", 0, 170, 150),
            ("a large request", 0, 300, 150),
            ("its end", 0, 170, 150),
            ("new objects fill gaps", 100, 170, 100),
            ("all are filled", 500, 270, 0),
            ("a deletion that returns everything", 0, 20, 0),
            ("a lower peak", 200, 120, 0),
            ("its deletion", 0, 110, 90),
            ("a peak of shared text", 9_000, 300, 0),
            ("its deletion frees no more than was used", 0, 40, 40),
        ] {
            gaps = gaps.next(estimate, used, 10);
            assert_eq!(gaps.bytes, bytes, "{what}");
        }
    }
}
