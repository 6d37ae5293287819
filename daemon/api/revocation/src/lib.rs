//! Keeps ended access ended.
//!
//! Promise: a region that continues from an older state takes away again what the other regions know to be taken away.
//! Their copies never give access. What cannot be decided stays on a list until an administrator confirms it.
//!
//! ```text
//! a write takes access away ──► publication, or journal ──► the other regions' copies
//! a new lineage ──► comparison ◄── witness (another region) ──► narrowing ──► commits, and the review
//! ```
//!
//! It must not know routing or verbs. It writes to the group directly: no policy of a tenant can prevent a revocation.
//!
//! Reading order: `narrowing`, [`journal`], [`witness`], [`comparison`], [`review`], [`lost_people`]. Two commands stand
//! beside them: [`rotation`] replaces a token, and [`everywhere`] ends all that a name holds. [`backup_filter`] applies
//! all this to the backup of a workspace.

mod error;
mod narrowing;

pub mod journal;
pub mod witness;

pub mod lost_people;
pub mod review;

pub mod comparison;

pub mod everywhere;
mod holdings;
pub mod rotation;

pub mod backup_filter;

pub use error::RevocationError;
