//! Semantic versions: their syntax and order.

use std::cmp::Ordering;

use crate::budget::EvalError;

/// A semantic version. Versions that differ only in their build metadata are equal.
#[derive(Clone, Debug)]
pub struct Semver {
    /// The major version.
    pub major: u64,
    /// The minor version.
    pub minor: u64,
    /// The patch version.
    pub patch: u64,
    /// The pre-release identifiers: `alpha.1`.
    pub pre: Box<[Part]>,
}

/// One dot-separated pre-release identifier.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// A numeric identifier: compared as a number, and less than every alphanumeric one.
    Number(u64),
    /// An alphanumeric identifier.
    Word(Box<str>),
}

impl Semver {
    /// Parses a version such as `1.2.3-alpha.1+build`.
    pub(crate) fn parse(text: &str) -> Result<Self, EvalError> {
        if text.is_empty() {
            return Err(EvalError::other("Version string empty"));
        }
        let mut parts = text.splitn(3, '.');
        let (Some(major), Some(minor), Some(rest)) = (parts.next(), parts.next(), parts.next()) else {
            return Err(EvalError::other("No Major.Minor.Patch elements found"));
        };
        let (rest, build) = rest.split_once('+').map_or((rest, None), |(rest, build)| (rest, Some(build)));
        let (patch, pre) = rest.split_once('-').map_or((rest, None), |(patch, pre)| (patch, Some(pre)));
        let version = Self {
            major: number(major, "major")?,
            minor: number(minor, "minor")?,
            patch: number(patch, "patch")?,
            pre: pre.map(|pre| pre.split('.').map(Part::parse).collect()).transpose()?.unwrap_or_default(),
        };
        for part in build.into_iter().flat_map(|build| build.split('.')) {
            if part.is_empty() {
                return Err(EvalError::other("Build meta data is empty"));
            }
            if !part.bytes().all(is_allowed) {
                return Err(EvalError::other(format!("Invalid character(s) found in build meta data {part:?}")));
            }
        }
        Ok(version)
    }

    /// Parses a version leniently: allows a `v` prefix, a missing minor or patch, and leading zeros.
    pub(crate) fn parse_tolerant(text: &str) -> Result<Self, EvalError> {
        let text = text.strip_prefix('v').unwrap_or(text);
        let mut parts: Vec<String> = text.splitn(3, '.').map(without_zeros).collect();
        if parts.len() < 3 {
            if parts.last().is_some_and(|last| last.contains(['+', '-'])) {
                return Err(EvalError::other("short version cannot contain PreRelease/Build meta data"));
            }
            parts.resize(3, "0".into());
        }
        Self::parse(&parts.join("."))
    }
}

fn without_zeros(part: &str) -> String {
    if part.len() < 2 {
        return part.to_owned();
    }
    let rest = part.trim_start_matches('0');
    if rest.starts_with(|first: char| first.is_ascii_digit()) { rest.to_owned() } else { format!("0{rest}") }
}

const fn is_allowed(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'-'
}

fn number(text: &str, what: &str) -> Result<u64, EvalError> {
    let mut capital = what.to_owned();
    if let Some(first) = capital.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    if !text.bytes().all(|digit| digit.is_ascii_digit()) {
        return Err(EvalError::other(format!("Invalid character(s) found in {what} number {text:?}")));
    }
    if text.len() > 1 && text.starts_with('0') {
        return Err(EvalError::other(format!("{capital} number must not contain leading zeroes {text:?}")));
    }
    let why = if text.is_empty() { "invalid syntax" } else { "value out of range" };
    text.parse().map_err(|_invalid| EvalError::other(format!("strconv.ParseUint: parsing {text:?}: {why}")))
}

impl Part {
    fn parse(text: &str) -> Result<Self, EvalError> {
        if text.is_empty() {
            return Err(EvalError::other("Prerelease is empty"));
        }
        if !text.bytes().all(|digit| digit.is_ascii_digit()) {
            if !text.bytes().all(is_allowed) {
                return Err(EvalError::other(format!("Invalid character(s) found in prerelease {text:?}")));
            }
            return Ok(Self::Word(text.into()));
        }
        if text.len() > 1 && text.starts_with('0') {
            let message = format!("Numeric PreRelease version must not contain leading zeroes {text:?}");
            return Err(EvalError::other(message));
        }
        let too_large = |_| EvalError::other(format!("strconv.ParseUint: parsing {text:?}: value out of range"));
        text.parse().map(Self::Number).map_err(too_large)
    }
}

impl Ord for Semver {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.major, self.minor, self.patch).cmp(&(other.major, other.minor, other.patch)).then_with(|| {
            // A release sorts after its pre-releases.
            match (self.pre.is_empty(), other.pre.is_empty()) {
                (true, true) => Ordering::Equal,
                (true, false) => Ordering::Greater,
                (false, true) => Ordering::Less,
                (false, false) => self.pre.cmp(&other.pre),
            }
        })
    }
}

impl PartialOrd for Semver {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Semver {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Semver {}
