//! Faults of whole sites.

use std::sync::Arc;

use anyhow::Result;

use crate::cluster::member::Member;
use crate::cluster::{STRETCHED, Shape};
use crate::nemesis::network::{lay, lift};
use crate::nemesis::{Arena, Landing, Nemesis};
use crate::net::rule::{OverlayId, Rule};
use crate::port::BoxFuture;

/// kill -9 of all daemons at a site.
#[derive(Default)]
pub struct KillSite(Vec<Arc<Member>>);

impl Nemesis for KillSite {
    fn install<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<Landing>> {
        Box::pin(async move {
            let (site, leader) = choose(arena).await;
            self.0 = arena.cluster.members_at(&site);
            for member in &self.0 {
                member.kill()?;
            }
            Ok(Landing::Installed { fault: format!("kill -9 of site {site}"), targets: names(&self.0), leader })
        })
    }

    fn heal<'a>(&'a mut self, _arena: &'a mut Arena) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { self.0.drain(..).try_for_each(|member| member.start()) })
    }
}

/// Cuts all links between the daemons at a site and those elsewhere.
#[derive(Default)]
pub struct CutSite(Option<OverlayId>);

impl Nemesis for CutSite {
    fn install<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<Landing>> {
        Box::pin(async move {
            let (site, leader) = choose(arena).await;
            let (these, those): (Vec<_>, Vec<_>) =
                arena.cluster.members().into_iter().partition(|member| member.place.site == site);
            if those.is_empty() {
                return Ok(Landing::Skipped { why: "there is no other site".to_owned() });
            }
            let targets = names(&these);
            let links = arena.cluster.links_between(&targets, &names(&those));
            self.0 = Some(lay(arena, links.into_iter().map(|link| (link, Rule::cut())).collect())?);
            Ok(Landing::Installed { fault: format!("site {site} cut off"), targets, leader })
        })
    }

    fn heal<'a>(&'a mut self, arena: &'a mut Arena) -> BoxFuture<'a, Result<()>> {
        Box::pin(async move { lift(arena, self.0.take()) })
    }
}

/// Picks a site. Also returns whether it leads a region that has daemons at other sites.
async fn choose(arena: &mut Arena) -> (String, bool) {
    match arena.cluster.plan.shape {
        Shape::Plain | Shape::Standbys => (arena.region(), false),
        Shape::Standby => (arena.cluster.plan.regions.first().cloned().unwrap_or_default(), true),
        Shape::Stretched => {
            let leading = arena.cluster.leader(STRETCHED).await.map(|leader| leader.place.site.clone());
            let (hunts, any) = (arena.random.chance(LEADER_CHANCE), arena.region());
            let site = leading.clone().filter(|_| hunts).unwrap_or(any);
            let leads = leading.is_some_and(|leading| leading == site);
            (site, leads)
        }
    }
}

/// The names of daemons.
pub(crate) fn names(members: &[Arc<Member>]) -> Vec<String> {
    members.iter().map(|member| member.place.name.clone()).collect()
}

/// The probability of aiming at the site that leads. A site that is picked at random may lead too.
const LEADER_CHANCE: f64 = 0.8;
