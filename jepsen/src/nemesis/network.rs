//! Faults of links.

use std::time::Duration;

use anyhow::{Context, Result};

use crate::cluster::client_port;
use crate::nemesis::{Arena, Landing, Nemesis, has_heirs};
use crate::net::rule::{Link, OverlayId, Rule};
use crate::port::BoxFuture;

/// Cuts links.
#[derive(Default)]
pub struct Partition(Option<OverlayId>);

/// Adds delay to links or limits their bandwidth.
#[derive(Default)]
pub struct Slow(Option<OverlayId>);

/// Makes links drop, duplicate, reorder and corrupt packets.
#[derive(Default)]
pub struct Lossy(Option<OverlayId>);

/// The partition shapes: halves, an isolated region, a ring, and five that isolate the leader.
const SHAPES: u64 = 8;
/// The first two shapes, which also work between regions.
const SHAPES_BETWEEN_REGIONS: u64 = 2;

/// The links to cut, and a description of the partition.
struct Cut {
    fault: String,
    targets: Vec<String>,
    links: Vec<Link>,
    leader: bool,
}

impl Nemesis for Partition {
    fn install<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<Landing>> {
        Box::pin(async move {
            let (regions, daemons) = (arena.cluster.plan.regions.len(), arena.cluster.members().len());
            // With one daemon per region there is no link to cut inside a region.
            let shapes = if daemons > regions { SHAPES } else { SHAPES_BETWEEN_REGIONS };
            let shape = arena.random.below(shapes);
            let cut = match shape {
                0 => Some(halves(arena).await),
                1 if regions > 1 => apart(arena),
                1 | 2 => ring(arena),
                _ => isolate(arena, shape).await,
            };
            let Some(cut) = cut else {
                return Ok(Landing::Skipped { why: "nobody leads, or there is nobody to cut it from".to_owned() });
            };
            self.0 = Some(lay(arena, cut.links.into_iter().map(|link| (link, Rule::cut())).collect())?);
            Ok(Landing::Installed { fault: cut.fault, targets: cut.targets, leader: cut.leader })
        })
    }

    fn heal<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { lift(arena, self.0.take()) })
    }
}

impl Nemesis for Slow {
    fn install<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<Landing>> {
        Box::pin(async move {
            let random = &mut arena.random;
            let (fault, rule) = if random.chance(0.7) {
                let delay = Duration::from_millis(random.range(10, 150));
                let rule = Rule { delay, jitter: delay / 2, ..Rule::default() };
                (format!("{} ms more", delay.as_millis()), rule)
            } else {
                let bytes_per_second = random.range(16, 128) * 1024;
                (format!("{} KiB/s", bytes_per_second / 1024), Rule { bytes_per_second, ..Rule::default() })
            };
            let links: Vec<Link> = all(arena).into_iter().filter(|_| arena.random.chance(0.5)).collect();
            let fault = format!("{fault} on {} links", links.len());
            self.0 = Some(lay(arena, links.into_iter().map(|link| (link, rule)).collect())?);
            Ok(Landing::Installed { fault, targets: names(arena), leader: false })
        })
    }

    fn heal<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { lift(arena, self.0.take()) })
    }
}

impl Nemesis for Lossy {
    fn install<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<Landing>> {
        Box::pin(async move {
            let percent = arena.random.range(2, 25);
            let loss = f64::from(u32::try_from(percent).unwrap_or(0)) / 100.0;
            let rule = Rule { loss, duplicate: 0.05, reorder: 0.05, corrupt: 0.01, ..Rule::default() };
            let links = all(arena).into_iter().map(|link| (link, rule)).collect();
            self.0 = Some(lay(arena, links)?);
            let fault = format!("{percent} % lost, 5 % doubled, 5 % overtaken, 1 % damaged");
            Ok(Landing::Installed { fault, targets: names(arena), leader: false })
        })
    }

    fn heal<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { lift(arena, self.0.take()) })
    }
}

pub(super) fn lay(arena: &Arena, links: Vec<(Link, Rule)>) -> Result<OverlayId> {
    let switch = arena.cluster.switch.as_ref().context("links are cut in the switch only: give --net switch")?;
    Ok(switch.matrix.lay(links))
}

pub(super) fn lift(arena: &Arena, overlay: Option<OverlayId>) -> Result<()> {
    let switch = arena.cluster.switch.as_ref().context("links are cut in the switch only: give --net switch")?;
    if let Some(overlay) = overlay {
        switch.matrix.lift(overlay);
    }
    Ok(())
}

fn names(arena: &Arena) -> Vec<String> {
    arena.cluster.members().iter().map(|member| member.place.name.clone()).collect()
}

/// Every link between two daemons.
fn all(arena: &Arena) -> Vec<Link> {
    let names = names(arena);
    let pairs = names.iter().flat_map(|one| names.iter().map(move |other| (one.clone(), other.clone())));
    pairs.filter(|(one, other)| one != other).collect()
}

/// Splits all daemons into two random halves, regardless of region.
async fn halves(arena: &mut Arena) -> Cut {
    let mut names = names(arena);
    arena.random.shuffle(&mut names);
    let (these, those) = names.split_at(names.len() / 2);
    let links = arena.cluster.links_between(these, those);
    let mut leader = false;
    for region in &arena.cluster.plan.regions {
        let Some(leading) = arena.cluster.leader(region).await else { continue };
        let members = arena.cluster.members_of(region);
        let members: Vec<&str> = members.iter().map(|member| member.place.name.as_str()).collect();
        leader |= deposes(these, &members, &leading.place.name);
    }
    Cut { fault: "halves".to_owned(), targets: these.to_vec(), links, leader }
}

/// Whether isolating these daemons separates a region's majority from its leader.
fn deposes(these: &[String], members: &[&str], leader: &str) -> bool {
    let is_here = |name: &str| these.iter().any(|here| here == name);
    let without = members.iter().filter(|name| is_here(name) != is_here(leader)).count();
    without * 2 > members.len()
}

/// Each daemon of a region reaches only its two neighbours. With three daemons this is a chain whose ends cannot reach
/// each other. With up to five, each still reaches a majority, so the leader can stay.
fn ring(arena: &mut Arena) -> Option<Cut> {
    let region = arena.region();
    let mut names: Vec<String> =
        arena.cluster.members_of(&region).iter().map(|member| member.place.name.clone()).collect();
    arena.random.shuffle(&mut names);
    let count = names.len();
    if count < 3 {
        return None;
    }
    let mut links = Vec::new();
    for (one, from) in names.iter().enumerate() {
        for (other, to) in names.iter().enumerate() {
            let steps = one.abs_diff(other);
            let neighbours = steps == 1 || (count > 3 && steps == count - 1);
            if one != other && !neighbours {
                links.push((from.clone(), to.clone()));
            }
        }
    }
    Some(Cut { fault: format!("ring in {region}"), targets: names, links, leader: false })
}

/// Isolates one region from all others.
fn apart(arena: &mut Arena) -> Option<Cut> {
    let region = arena.region();
    let (mut these, mut those) = (Vec::new(), Vec::new());
    for member in arena.cluster.members() {
        let side = if member.place.region == region { &mut these } else { &mut those };
        side.push(member.place.name.clone());
    }
    if those.is_empty() {
        return None;
    }
    let links = arena.cluster.links_between(&these, &those);
    Some(Cut { fault: format!("region {region} alone"), targets: these, links, leader: false })
}

/// Isolates a leader from the other daemons, in one or both directions. Sometimes also cuts its link to its clients.
async fn isolate(arena: &mut Arena, shape: u64) -> Option<Cut> {
    let region = arena.region();
    let leader = arena.cluster.leader(&region).await?;
    let name = leader.place.name.clone();
    if !has_heirs(&arena.cluster, &leader) {
        return None;
    }
    let others: Vec<String> = names(arena).into_iter().filter(|other| *other != name).collect();
    let (fault, hears, heard) = match shape {
        3 | 4 => ("leader hears nobody", false, true),
        5 | 6 => ("nobody hears the leader", true, false),
        _ => ("leader alone", false, false),
    };
    let mut fault = fault.to_owned();
    let mut links = Vec::new();
    for other in others {
        if !hears {
            links.push((other.clone(), name.clone()));
        }
        if !heard {
            links.push((name.clone(), other));
        }
    }
    if arena.random.chance(0.25) {
        fault.push_str(", nor do its clients hear it");
        links.push((name.clone(), client_port(&region)));
    }
    Some(Cut { fault, targets: vec![name], links, leader: true })
}

#[cfg(test)]
mod tests {
    use super::deposes;

    #[test]
    fn halves_take_a_leader_away_where_the_others_are_a_majority() {
        let these = ["eu-1".to_owned(), "us-1".to_owned(), "us-2".to_owned()];
        let (eu, us) = (["eu-1", "eu-2", "eu-3"], ["us-1", "us-2", "us-3", "us-4"]);
        assert!(deposes(&these, &eu, "eu-1"));
        assert!(!deposes(&these, &eu, "eu-2"));
        assert!(!deposes(&these, &us, "us-1"), "neither half can elect anybody");
        assert!(!deposes(&these, &["ap-1"], "ap-1"));
    }
}
