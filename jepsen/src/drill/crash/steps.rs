//! Holds a move in one of its steps, from outside: by SIGSTOP of the daemon that the next step waits for.

use std::time::{Duration, Instant};

use anyhow::Result;
use serde_json::Value;
use tokio::time::sleep;

use super::witness::{has_door, held};
use super::{SOURCE, Scene, Subject, TARGET};
use crate::cluster::status;
use crate::port::Client;
use crate::workload::moves::state;

/// The steps of a move, in their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// The source has begun the move, and reports no progress.
    Offered,
    /// The target has a part of the objects.
    Copying,
    /// The source serves no more, and the target lacks the last page.
    Left,
    /// The target has all, and does not serve yet.
    Received,
    /// The target serves, and the source does not know that.
    Opened,
    /// The source knows it, and has not deleted its objects yet.
    Discarding,
}

impl Step {
    pub(super) const ALL: [Self; 6] =
        [Self::Offered, Self::Copying, Self::Left, Self::Received, Self::Opened, Self::Discarding];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Offered => "offered",
            Self::Copying => "copying",
            Self::Left => "left",
            Self::Received => "received",
            Self::Opened => "opened",
            Self::Discarding => "discarding",
        }
    }
}

/// A step that is not reached within this time counts as missed.
const REACH_MAX: Duration = Duration::from_secs(15);
/// The time for a commit or a message that nothing outside shows.
const MOMENT: Duration = Duration::from_millis(500);
/// Two of these are longer than the time between the source's reports, and one ends no link.
const THROTTLE: Duration = Duration::from_millis(300);
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Something that shows from outside how far a move is.
#[derive(Clone, Copy)]
enum Sign {
    /// The target holds objects of the workspace.
    Begun,
    /// It holds every one that the source holds.
    Copied,
    /// The source does not list the LogicalCluster.
    Left,
    /// The target lists it.
    Opened,
    /// The source holds the same tree as the target.
    Learned,
}

impl Scene {
    /// Stops the first daemon that holds a move in this step, before the move begins.
    pub(super) fn prepare(&self, step: Step) -> Result<()> {
        self.stop(if matches!(step, Step::Offered | Step::Copying) { TARGET.voter } else { SOURCE.standby })
    }

    /// Brings a move that has just begun to a step, and leaves it held there. Returns false if it has missed the step.
    pub(super) async fn reach(&self, step: Step, subject: &Subject) -> Result<bool> {
        match step {
            Step::Offered => {
                let now = self.progress(subject).await;
                Ok(now["phase"] == "Copying" && now["copiedBytes"] == 0)
            }
            Step::Copying => self.throttle(subject).await,
            Step::Left | Step::Received | Step::Opened | Step::Discarding => self.switch(step, subject).await,
        }
    }

    /// Lets the target run for milliseconds at a time, until the source reports progress.
    async fn throttle(&self, subject: &Subject) -> Result<bool> {
        let (target, begun) = (self.cluster.member(TARGET.voter)?, Instant::now());
        loop {
            target.pause()?;
            sleep(THROTTLE).await;
            let now = self.progress(subject).await;
            let is_copying = now["phase"] == "Copying" && begun.elapsed() < REACH_MAX;
            if !is_copying || now["copiedBytes"].as_u64() > Some(0) {
                return Ok(is_copying);
            }
            target.go_on()?;
            sleep(LOOK_EVERY / 2).await;
        }
    }

    /// Reaches the steps from [`Step::Left`] on, each from the one before. The workspace must fit into one page.
    async fn switch(&self, step: Step, subject: &Subject) -> Result<bool> {
        if !self.shows(Sign::Begun, subject).await? {
            return Ok(false);
        }
        // The source now waits for its standby. The writes of this moment make up the last page.
        sleep(MOMENT).await;
        self.swap(TARGET.voter, SOURCE.standby).await?;
        let has_left = self.shows(Sign::Left, subject).await?;
        if step == Step::Left || !has_left {
            return Ok(has_left);
        }
        self.swap(TARGET.standby, TARGET.voter).await?;
        let is_held = self.shows(Sign::Copied, subject).await?
            && has_door(&self.client, TARGET.voter, &subject.id).await == Some(false);
        if step == Step::Received || !is_held {
            return Ok(is_held);
        }
        self.swap(SOURCE.voter, TARGET.standby).await?;
        let has_opened = self.shows(Sign::Opened, subject).await?;
        if step == Step::Opened || !has_opened {
            return Ok(has_opened);
        }
        self.swap(SOURCE.standby, SOURCE.voter).await?;
        let has_learned = self.shows(Sign::Learned, subject).await?;
        sleep(MOMENT).await;
        Ok(has_learned)
    }

    /// Stops one daemon, and continues another. On a busy machine the threads of the first run on for a moment.
    async fn swap(&self, stopped: &str, continued: &str) -> Result<()> {
        self.stop(stopped)?;
        sleep(MOMENT / 4).await;
        self.cluster.member(continued)?.go_on()
    }

    fn stop(&self, daemon: &str) -> Result<()> {
        self.cluster.member(daemon)?.pause()
    }

    /// The state of the move at the source; null without a response.
    async fn progress(&self, subject: &Subject) -> Value {
        self.client.request(SOURCE.voter, state(&subject.path)).await.map(|answer| answer.body).unwrap_or_default()
    }

    /// Waits for a sign. Returns false if it does not come.
    async fn shows(&self, sign: Sign, subject: &Subject) -> Result<bool> {
        let (socket, begun) = (self.cluster.member(SOURCE.voter)?.admin_socket(), Instant::now());
        while begun.elapsed() < REACH_MAX {
            let is_there = match sign {
                Sign::Begun => !held(&self.client, TARGET.voter, &subject.id).await.is_empty(),
                Sign::Copied => {
                    let all = held(&self.client, SOURCE.voter, &subject.id).await;
                    !all.is_empty() && all == held(&self.client, TARGET.voter, &subject.id).await
                }
                Sign::Left => has_door(&self.client, SOURCE.voter, &subject.id).await == Some(false),
                Sign::Opened => has_door(&self.client, TARGET.voter, &subject.id).await == Some(true),
                Sign::Learned => status::ask(&socket).await.is_some_and(|status| {
                    let tree = |name: &str| status.daemons().find(|daemon| daemon.name == name)?.tree.clone();
                    tree(SOURCE.voter).is_some() && tree(SOURCE.voter) == tree(TARGET.voter)
                }),
            };
            if is_there {
                return Ok(true);
            }
            sleep(LOOK_EVERY).await;
        }
        Ok(false)
    }
}
