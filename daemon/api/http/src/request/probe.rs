//! The health endpoints that a path can name.

/// A health endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Probe {
    /// `/healthz`, the old name of both others together.
    Healthz,
    /// `/livez`: must the process be started again?
    Livez,
    /// `/readyz`: should requests be sent here?
    Readyz,
}

impl Probe {
    /// The probe of a path's first segment.
    #[must_use]
    pub fn named(segment: &str) -> Option<Self> {
        match segment {
            "healthz" => Some(Self::Healthz),
            "livez" => Some(Self::Livez),
            "readyz" => Some(Self::Readyz),
            _ => None,
        }
    }

    /// The path's first segment.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Healthz => "healthz",
            Self::Livez => "livez",
            Self::Readyz => "readyz",
        }
    }
}
