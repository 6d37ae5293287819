//! Publications: a copy, in every region, of the few objects that others need while their home is out of reach.
//!
//! Each group is the only writer of its publications. The leader of every other group lists them, follows their changes with a
//! cursor, and commits them as ordinary objects of a `system:` logical cluster. So a copy survives what its region survives, and
//! a region can spoil the copies of its own logical clusters only.
//!
//! Reading order: `excerpt`, `parameters`, `message`, `source`, [`copy`], `intake`, [`follower`], [`lag`].

pub mod excerpt;
pub mod message;
pub mod parameters;
pub mod source;

pub mod copy;
pub mod follower;
mod intake;
pub mod lag;
pub mod region_keys;
