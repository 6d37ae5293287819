//! Whether this daemon leads its group: who tells it, and what the controllers ask of it.

use std::time::Duration;

use hanse_base::id::DaemonId;
use hanse_base::net::BoxFuture;
use hanse_controllers::run::Duty;
use hanse_raft::group::Group;
use tokio::sync::watch;

use crate::process::notify::{Progress, notify};

/// Duty by Raft's leadership.
pub(crate) struct Leadership(pub(crate) watch::Receiver<bool>);

impl Duty for Leadership {
    fn leads(&self) -> bool {
        *self.0.borrow()
    }

    fn turned(&self, leads: bool) -> BoxFuture<'_, ()> {
        let mut led = self.0.clone();
        Box::pin(async move {
            if led.wait_for(|now| *now != leads).await.is_err() {
                // The group has ended: nothing will turn any more.
                std::future::pending::<()>().await;
            }
        })
    }

    fn sleep(&self, duration: Duration) -> BoxFuture<'_, ()> {
        Box::pin(tokio::time::sleep(duration))
    }
}

/// Says whether this daemon leads, and every change of it.
pub(crate) async fn watch_leadership(
    group: Group,
    me: DaemonId,
    leads: watch::Sender<bool>,
    mut stop: watch::Receiver<bool>,
) {
    let mut leadership = group.leadership();
    loop {
        let leader = leadership.borrow_and_update().leader;
        let now = leader == Some(me);
        notify(Progress::Status(match leader {
            None => "serving; the group has no leader that is known here",
            Some(_) if now => "serving; leads its group",
            Some(_) => "serving; follows its group",
        }));
        leads.send_if_modified(|leads| std::mem::replace(leads, now) != now);
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return,
            changed = leadership.changed() => if changed.is_err() { return },
        }
    }
}

/// Begins `work` whenever this daemon begins to lead, and drops it when it leads no more, until `stop` turns true.
pub(crate) async fn while_leading<F: Future<Output = ()>>(
    mut leads: watch::Receiver<bool>,
    mut stop: watch::Receiver<bool>,
    work: impl Fn() -> F,
) {
    loop {
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return,
            led = leads.wait_for(|leads| *leads) => if led.is_err() { return },
        }
        let work = work();
        let term = async {
            work.await;
            std::future::pending::<()>().await;
        };
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return,
            lost = leads.wait_for(|leads| !*leads) => if lost.is_err() { return },
            () = term => {}
        }
    }
}
