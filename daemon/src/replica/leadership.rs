//! Publishes whether this daemon leads its group. `hanse_runner` starts and stops the reconcilers on this signal.

use hanse_base::id::DaemonId;
use hanse_raft::group::Group;
use tokio::sync::watch;

use crate::process::notify::{Progress, notify};

/// Publishes whether this daemon leads, to `leads` and to the service manager, on every change.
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
