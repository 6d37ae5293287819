//! Narrows this region's copy of the users and issuers by a newer copy that the witness has.
//!
//! A new lineage has that copy from its old state, too. The home of `root` corrects it, but that may be away for long.

use hanse_base::id::GroupId;
use hanse_store::key::Key;
use hanse_store::object::Draft;
use hanse_store::published::PEOPLE;
use hanse_store::record;
use hanse_store::txn::Operation;

use crate::error::{RevocationError, commit};
use crate::narrowing::{Change, narrow};
use crate::witness::{self, ClusterCopy};
use hanse_api_context::services::Services;
use hanse_api_http::federation::locate::root;
use hanse_api_kinds::stored_object::parsed;
use hanse_api_publication::copy;
use hanse_api_publication::stay::Stay;

/// The most writes in one transaction.
const BATCH_MAX: usize = 200;

pub(super) async fn compare(services: &Services, witness: &GroupId) -> Result<(), RevocationError> {
    let (home, root) = (services.federation.local(), root());
    let Some(of_root) = Stay::of(&home.read_local(), &root).copy.filter(|group| *group != witness).cloned() else {
        return Ok(());
    };
    let mut copies = witness::copies(services, witness, &of_root, std::slice::from_ref(&root)).await?;
    let state = home.read_linearizable().await?;
    let is_newer = copies.revision > copy::revision(&state, &of_root);
    let Some(ClusterCopy::Whole(items)) = copies.clusters.pop().filter(|_| is_newer) else { return Ok(()) };

    let mut operations = Vec::new();
    for resource in PEOPLE {
        let newer = items.iter().filter(|(of, ..)| of == resource).map(|(_, name, object)| (name.as_str(), object));
        let newer = std::collections::BTreeMap::from_iter(newer);
        for (copy_key, object) in state.list(&copy::scope(&of_root, resource, Some(&root)), None) {
            let Ok(key) = Key::new(resource, &root, "", copy_key.name()) else { continue };
            let newer = newer.get(key.name()).and_then(|object| parsed(object.get().as_bytes()).ok());
            let narrowing = narrow(&key, parsed(&object.bytes()).ok().as_ref(), newer.as_ref());
            operations.extend(narrowing.and_then(|narrowing| match narrowing.change {
                Change::Replace(object) => Some(Operation::Put(copy_key.clone(), Draft::of(&object)?)),
                Change::Delete => Some(Operation::Delete(copy_key.clone())),
                Change::Renew | Change::Unknown => None,
            }));
        }
    }

    // The mirror may have heard from the home meanwhile.
    let unchanged = record::unchanged(&state, &copy::cursor_key(&of_root));
    for batch in operations.chunks(BATCH_MAX) {
        commit(services, vec![unchanged.clone()], batch.to_vec()).await?;
    }
    Ok(())
}
