//! Faults of wall clocks.

use std::sync::Arc;

use anyhow::{Context, Result};

use crate::clock::RIGHT;
use crate::cluster::member::Member;
use crate::nemesis::process::installed;
use crate::nemesis::{Arena, Landing, Nemesis};
use crate::port::BoxFuture;

/// The wall clock of a daemon jumps, or runs fast or slow.
#[derive(Default)]
pub struct Clock(Option<Arc<Member>>);

impl Nemesis for Clock {
    fn install<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<Landing>> {
        Box::pin(async move {
            let Some((member, _)) = arena.victim().await else { return Ok(super::process::nobody()) };
            let (words, wrong) = *arena.random.pick(&FAULTS).context("there are some")?;
            self.0 = Some(Arc::clone(&member));
            member.set_clock(wrong)?;
            // A skewed clock must not cost a leader its leadership.
            Ok(installed(words, &member, false))
        })
    }

    fn heal<'a>(&'a mut self, _arena: &'a mut Arena) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.0.take().map_or(Ok(()), |member| member.set_clock(RIGHT)) })
    }
}

/// Each fault's description and its libfaketime setting. A rate counts from the daemon's start, so it also makes the
/// clock jump.
const FAULTS: [(&str, &str); 6] = [
    ("an hour ahead", "+3600"),
    ("an hour late", "-3600"),
    ("30 s ahead", "+30"),
    ("30 s late", "-30"),
    ("twice as fast", "+0 x2"),
    ("half as fast", "+0 x0.5"),
];
