//! Decides whether a restored workspace is a [drill](hanse_store::drill).

use hanse_api_kinds::shard::format_of;
use hanse_base::id::ClusterId;
use hanse_store::drill::is_drill;
use hanse_store::format::WITH_DRILLS;
use hanse_store::state::ROOT;
use tokio::time::sleep;

use super::{PAUSE, RestoreOptions, Restorer};

/// The pauses for which a drill waits for the formats of other regions.
const SHARD_PAUSES: u32 = 10;

impl Restorer {
    /// A drill is asked for, comes from the backup of one, or stands below one.
    ///
    /// # Errors
    /// A region would show the drill to providers, or the restore would make a living copy of `root`.
    pub(super) async fn is_drill(
        &self,
        original: &ClusterId,
        parent: &ClusterId,
        options: &RestoreOptions,
    ) -> Result<bool, String> {
        if !options.drill && !is_drill(original.as_str()) && !is_drill(parent.as_str()) {
            return if original.as_str() == ROOT {
                Err("this is the backup of root: restore it with --to root, or read it with --drill".to_owned())
            } else {
                Ok(false)
            };
        }

        // The Shard of a region that has just started, or was just upgraded, is on its way.
        for _ in 0..SHARD_PAUSES {
            if self.outdated().is_empty() {
                return Ok(true);
            }
            sleep(PAUSE).await;
        }
        Err(format!(
            "a drill needs format {WITH_DRILLS} in every region, and these would show it to providers: {}; upgrade all their \
             daemons, and see `hanse status`",
            self.outdated().join(", ")
        ))
    }

    /// The regions that know no drills. A drill may move to any region, and get children there.
    fn outdated(&self) -> Vec<String> {
        let state = self.federation.local().read_local();
        let groups = self.federation.regions().into_iter().map(|region| region.group);
        groups.filter(|group| format_of(&state, group) < WITH_DRILLS).map(|group| group.to_string()).collect()
    }
}
