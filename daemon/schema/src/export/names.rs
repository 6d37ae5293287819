//! Validates the resource and group names that exports and bindings list.

use std::collections::BTreeSet;

use serde_json::Value;

use super::v1alpha1::ITEMS_MAX;
use crate::cause::Cause;
use crate::format::dns_1035_label;
use crate::value::{items, text};

/// Validates the resource and group names in an export or binding, which consumers read and type. Names that the stored
/// object already has are exempt, so that it can still be updated. `old` is null on create.
pub(crate) fn resource_names(object: &Value, old: &Value, causes: &mut Vec<Cause>) {
    for (list, field) in [("permissionClaims", "resource"), ("resources", "name")] {
        let stored = [&old["spec"][list], &old["status"]["exportPermissionClaims"]].into_iter().flat_map(items);
        let stored: BTreeSet<_> = stored.map(|entry| (text(&entry["group"]), text(&entry[field]))).collect();
        for (index, entry) in items(&object["spec"][list]).iter().enumerate().take(ITEMS_MAX) {
            let (group, plural) = (text(&entry["group"]), text(&entry[field]));
            if stored.contains(&(group, plural)) {
                continue;
            }
            let place = |field: &str| format!("spec.{list}[{index}].{field}");
            if !plural.is_empty() {
                causes.extend(dns_1035_label(plural).pop().map(|why| Cause::invalid(place(field), plural, why)));
            }
            if plural == "all" && list == "permissionClaims" {
                causes.push(Cause::invalid(place(field), plural, "is no resource: write one claim for each"));
            }
            if !group.is_empty() {
                causes.extend(
                    hanse_cel::name::dns_subdomain(group).pop().map(|why| Cause::invalid(place("group"), group, why)),
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn a_stored_claim_with_a_wrong_name_may_stay_and_can_be_rejected() {
        let claims = json!([{"resource": "a; touch x"}]);
        let object = json!({"spec": {"permissionClaims": claims}});
        for (old, wrong) in
            [(json!({}), 1), (object.clone(), 0), (json!({"status": {"exportPermissionClaims": claims}}), 0)]
        {
            let mut causes = Vec::new();
            super::resource_names(&object, &old, &mut causes);
            assert_eq!(causes.len(), wrong, "{old}");
        }
    }
}
