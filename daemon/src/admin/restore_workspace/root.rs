//! Gives a `root` that has lost its objects those of a backup. It has no parent to ask and no name to reserve.

use std::collections::BTreeSet;

use hanse_api_http::federation::locate::root;
use hanse_api_workspace::restore::{Plan, Renewal, Target, derived_id};
use hanse_base::id::{ClusterId, Epoch};
use hanse_store::handover::revival::Revival;
use hanse_store::state::ROOT;
use hanse_store::txn::{Operation, Precondition, Txn};
use serde_json::{Value, json};

use super::{Contents, RestoreOptions, Restorer, Source, is_back, stage_id, unread};
use crate::admin::custody::Vacancies;
use crate::admin::recovery::lost_root;

impl Restorer {
    /// Like [`Restorer::restore`], for the path `root`.
    pub(super) async fn restore_root(
        &self,
        Contents { head, digest, clusters, grants, mut source, .. }: Contents,
        options: &RestoreOptions,
    ) -> Result<Value, String> {
        let id = root();
        if options.copy || options.drill {
            return Err("a copy needs a path below root: give one such as root:drill".to_owned());
        }
        if head.federation != self.federation_id || !matches!(&clusters[..], [only] if only.id == id) {
            let why = "this is no backup of root of this federation: give one, or that of a region that held root";
            return Err(why.to_owned());
        }

        let view = self.federation.local().read_linearizable().await.map_err(|error| unread(&error))?;
        let mark = derived_id(&[b"revival", &digest]).to_string();
        let response = |already: bool, revision: u64, notes: &[String]| {
            json!({"path": ROOT, "cluster": ROOT, "workspaces": 1, "objects": head.objects, "already": already,
                "revision": revision, "kept": true, "drill": false, "notes": notes})
        };
        if is_back(&view, &id, &mark) {
            return Ok(response(true, view.revision().0, &[]));
        }
        let epoch = lost_root(&view)?;
        source.filter.keep_people(&view);

        let (name, url) = (ROOT.to_owned(), self.url.clone());
        let target = Target { id: id.clone(), parent: id.clone(), parent_path: String::new(), name, url };
        let kept = BTreeSet::from([id]);
        source.filter.keep(&kept);
        let renewal = Renewal { kept, mark, ..Renewal::default() };
        let plan = Plan::with(target, clusters, BTreeSet::new(), renewal).map_err(|error| error.to_string())?;

        let stage = stage_id(derived_id(&[b"root", &digest]), &Vacancies::default(), &source.filter);
        let filled = self.fill_root(&plan, &stage, &source, epoch).await;
        let mut notes = vec![grants.summary_with_journals(head.time_ms)];
        notes.extend(source.filter.notes(|_| ROOT.to_owned()));
        Ok(response(false, self.unstage_after(filled, stage).await?, &notes))
    }

    /// Stages the objects, then commits them and removes the mark.
    async fn fill_root(&self, plan: &Plan, stage: &ClusterId, source: &Source, epoch: Epoch) -> Result<u64, String> {
        let position = self.stage_all(plan, stage, source).await?;
        let workspaces = plan.workspaces(self.clock.wall_ms());
        let first = workspaces.first().cloned().ok_or("the backup holds no workspace")?;

        let revival = Revival::Restore { stage: stage.clone(), workspaces, kept: vec![(root(), epoch)], signer: None };
        let preconditions = vec![Precondition::Staged(stage.clone(), position)];
        self.make(Txn { preconditions, ..self.txn(vec![Operation::Revival(revival)]) }, &first).await
    }
}
