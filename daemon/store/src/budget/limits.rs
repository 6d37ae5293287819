//! The measures of a budget, and their annotations.
//!
//! Replicas must agree on every limit, so the grammar of an amount is part of the [format](crate::format).

use std::sync::LazyLock;

use memchr::memmem::Finder;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// An annotation of a Workspace is this prefix and the [name](Measure::name) of a measure.
pub const ANNOTATION_PREFIX: &str = "budget.hanse.dev/";
/// The amount that sets no limit. An annotation writes it as `unlimited`.
pub const UNLIMITED: u64 = u64::MAX;

const BINARY_UNITS: [(&str, u64); 5] =
    [("Ki", 1 << 10), ("Mi", 1 << 20), ("Gi", 1 << 30), ("Ti", 1 << 40), ("Pi", 1 << 50)];
const DECIMAL_UNITS: [(&str, u64); 5] =
    [("", 1), ("k", 1_000), ("M", 1_000_000), ("G", 1_000_000_000), ("T", 1_000_000_000_000)];

/// What a budget limits.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Measure {
    /// The bytes of all objects' JSON, and of the bound definitions of exports.
    Bytes,
    /// Objects other than Workspaces.
    Objects,
    /// Descendants.
    Workspaces,
    /// Levels of descendants.
    Depth,
    /// The bytes that every region may have to hold.
    Published,
}

impl Measure {
    /// All measures. Those that name the cause of a refusal best come first.
    pub const ALL: [Self; 5] = [Self::Depth, Self::Workspaces, Self::Objects, Self::Published, Self::Bytes];

    /// The name in annotations, flags and messages.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Bytes => "bytes",
            Self::Objects => "objects",
            Self::Workspaces => "workspaces",
            Self::Depth => "depth",
            Self::Published => "published-bytes",
        }
    }

    /// An amount for a message. Bytes are rounded down to a tenth of their unit.
    #[must_use]
    pub fn show(self, amount: u64) -> String {
        let units = if matches!(self, Self::Bytes | Self::Published) { &BINARY_UNITS[..] } else { &[] };
        match units.iter().rfind(|(_, size)| amount >= *size) {
            _ if amount == UNLIMITED => "unlimited".to_owned(),
            Some((unit, size)) if amount.is_multiple_of(*size) => format!("{}{unit}", amount / size),
            Some((unit, size)) => format!("{}.{}{unit}", amount / size, amount % size * 10 / size),
            None => amount.to_string(),
        }
    }
}

/// Parses `unlimited`, or a number with at most three decimals and an optional unit of Kubernetes, such as `1.5Gi`.
#[must_use]
pub fn parse_amount(text: &str) -> Option<u64> {
    if text == "unlimited" {
        return Some(UNLIMITED);
    }
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len()));
    let (_, size) = BINARY_UNITS.iter().chain(&DECIMAL_UNITS).find(|(name, _)| *name == unit)?;
    let (whole, decimals) = number.split_once('.').unwrap_or((number, "0"));
    let places = u32::try_from(decimals.len()).ok().filter(|places| *places <= 3)?;
    let fraction = decimals.parse::<u64>().ok()? * size / 10_u64.pow(places);
    whole.parse::<u64>().ok()?.checked_mul(*size)?.checked_add(fraction)
}

/// A limit for each measure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Limits([u64; 5]);

impl Limits {
    /// No limit at all.
    pub const NONE: Self = Self([UNLIMITED; 5]);

    /// The limit of a measure.
    #[must_use]
    pub const fn of(&self, measure: Measure) -> u64 {
        self.0[measure as usize]
    }

    /// The same limits, with another one for this measure.
    #[must_use]
    pub const fn with(mut self, measure: Measure, limit: u64) -> Self {
        self.0[measure as usize] = limit;
        self
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self::NONE
            .with(Measure::Bytes, 16 << 30)
            .with(Measure::Objects, 10_000_000)
            .with(Measure::Workspaces, 100_000)
            .with(Measure::Depth, 64)
            .with(Measure::Published, 256 << 20)
    }
}

/// The limits that the annotations of one Workspace set.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Budget([Option<u64>; 5]);

impl Budget {
    /// Reads the annotations of a Workspace. One that is no amount sets no limit.
    #[must_use]
    pub fn of_object(workspace: &Value) -> Self {
        let mut budget = Self::default();
        for measure in Measure::ALL {
            let text = &workspace["metadata"]["annotations"][format!("{ANNOTATION_PREFIX}{}", measure.name())];
            budget.0[measure as usize] = text.as_str().and_then(parse_amount);
        }
        budget
    }

    /// As [`Budget::of_object`], for a row's content; `None` if it sets no limit. Parses only a content that may.
    pub(crate) fn in_workspace(content: &[u8]) -> Option<Self> {
        static PREFIX: LazyLock<Finder<'_>> = LazyLock::new(|| Finder::new(ANNOTATION_PREFIX));
        PREFIX.find(content)?;
        Some(Self::of_object(&serde_json::from_slice(content).ok()?)).filter(|budget| *budget != Self::default())
    }

    /// The limit of a measure, if an annotation sets it.
    #[must_use]
    pub fn of(&self, measure: Measure) -> Option<u64> {
        self.0[measure as usize]
    }

    /// These limits, and the defaults for the other measures.
    #[must_use]
    pub fn or(&self, defaults: &Limits) -> Limits {
        Limits(std::array::from_fn(|at| self.0[at].unwrap_or(defaults.0[at])))
    }
}

#[cfg(test)]
mod tests {
    use super::{Measure, UNLIMITED, parse_amount};

    #[test]
    fn an_amount_is_a_number_with_a_unit() {
        let good =
            [("0", 0), ("12", 12), ("5k", 5_000), ("1.5Gi", 3 << 29), ("2Ti", 2 << 40), ("unlimited", UNLIMITED)];
        for (text, amount) in good {
            assert_eq!(parse_amount(text), Some(amount), "{text}");
        }
        for text in ["", "-1", "+1", "1 Gi", "1GB", "Gi", "1.", ".5", "1.2.3", "1.2345k", "99999999Pi", "1e3", "１"] {
            assert_eq!(parse_amount(text), None, "{text}");
        }
    }

    proptest::proptest! {
        #[test]
        fn a_shown_amount_can_be_typed_and_is_at_most_a_tenth_less(amount: u64, shift in 0..64) {
            let amount = amount >> shift;
            assert_eq!(parse_amount(&Measure::Objects.show(amount)), Some(amount));
            let typed = parse_amount(&Measure::Bytes.show(amount)).unwrap();
            assert!(typed <= amount && amount - typed <= amount / 10 + 1);
        }
    }
}
