//! The admin request `takeover`.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::time::sleep;

use crate::admin::overview::{Overview, milliseconds};
use crate::admin::takeover::plan;
use crate::peers::fence::Restart;
use crate::replica::succession;

/// A refusal stands after this long. The links to a daemon that has just died stay up for 1.5 s.
const SETTLE_MAX: Duration = Duration::from_secs(3);
const LOOK_EVERY: Duration = Duration::from_millis(100);

impl Overview {
    /// Returns the plan. With `confirm`, also has the process stop, replace its data and start again.
    pub(super) async fn take_over(&self, region: &str, confirm: bool) -> Result<Value, String> {
        if let Some(why) = self.removed() {
            return Ok(self.gone(&why));
        }
        if let Err(why) = succession::authority(&self.config) {
            return Err(format!("this daemon lacks its region's authority, which signs a takeover: {why}"));
        }
        let begun = Instant::now();
        let plan = loop {
            let statuses = self.federation_status().await;
            match plan(&statuses, region, self.group.status().leader_heard.map(milliseconds)) {
                Err(_) if begun.elapsed() < SETTLE_MAX => sleep(LOOK_EVERY).await,
                planned => break planned?,
            }
        };
        let fence = self.forwarding.fence();
        if confirm {
            fence.restart.send_replace(Some(Restart::TakeOver(plan.follower_ids.clone())));
        }
        Ok(json!(plan))
    }

    /// The lineage of this daemon's data, whether it leads and serves that lineage, and the newest that it knows.
    pub(super) fn lineage(&self) -> Value {
        let (fence, raft) = (self.forwarding.fence(), self.group.status());
        let is_serving = *fence.is_serving.borrow() && self.group.successor().is_none();
        let leads = is_serving && raft.is_led && raft.leader == Some(raft.daemon);
        let is_restarting = fence.restart.borrow().is_some();
        let newest = fence.own_notice().map(|notice| notice.statement);
        let newest = newest.map(|statement| json!({"lineage": statement.lineage, "begun_by": statement.member.name}));
        json!({
            "lineage": raft.group, "leads": leads, "restarting": is_restarting, "url": self.config.api.url, "newest": newest,
        })
    }
}
