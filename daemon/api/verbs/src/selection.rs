//! Label and field selectors of a list, watch or deletecollection. Avoids parsing an object's JSON when its key and
//! labels suffice.

use std::collections::BTreeSet;
use std::sync::Arc;

use hanse_base::id::ClusterId;
use hanse_base::mutant::Mutant;
use hanse_schema::kind::Kind;
use hanse_schema::selector::{field, label};
use hanse_store::drill::is_drill;
use hanse_store::key::Key;
use hanse_store::object::Object;
use hanse_store::state::State;

use hanse_api_context::Context;
use hanse_api_http::memory::{self, Held};
use hanse_api_http::status::ApiError;
use hanse_api_kinds::binding::{Claim, Reach};
use hanse_api_kinds::stored_object::parsed;
use hanse_api_kinds::view::View;

/// Objects with their keys, in order.
pub(crate) type Objects = Vec<(Key, Arc<Object>)>;

/// The memory of a parsed selector, at most: the two bytes `a,` make a requirement.
const PARSED_BYTES_PER_BYTE: usize = 40;

/// Both selectors of a request.
#[derive(Debug)]
pub struct Selection {
    labels: label::Selector,
    fields: field::Selector,
    /// The data that the field selector needs from an object.
    needs: Needs,
    /// The objects that a provider may see, in addition to the selectors.
    reach: Option<Arc<Reach>>,
    /// The inactive logical clusters, which are hidden from the provider.
    inactive: BTreeSet<ClusterId>,
    /// Whether the request reads across logical clusters, and so must not see drills.
    hides_drills: bool,
    _memory: Held,
}

#[derive(Debug, PartialEq, Eq)]
enum Needs {
    Nothing,
    /// Only name and namespace, which are in the key.
    Key,
    /// A field that requires parsing the JSON.
    Json,
}

/// Whether a provider reads the objects of all consumers.
pub(crate) fn is_across_consumers(call: &Context<'_>) -> bool {
    call.claim.is_some() && call.cluster.is_none()
}

impl Selection {
    /// Parses both selectors.
    ///
    /// # Errors
    /// 400 with the parse error; those of [`memory::hold`].
    pub fn parse(kind: &Kind, label_selector: &str, field_selector: &str) -> Result<Self, ApiError> {
        let _memory = memory::hold(|| (label_selector.len() + field_selector.len()) * PARSED_BYTES_PER_BYTE)?;
        let labels = label::Selector::parse(label_selector).map_err(ApiError::BadRequest)?;
        let fields = field::Selector::parse(kind, field_selector).map_err(ApiError::BadRequest)?;
        let of_key = |term: &str| {
            let label = term.split(['=', '!']).next().unwrap_or_default();
            matches!(label, "metadata.name" | "metadata.namespace")
        };
        let needs = if fields.is_empty() {
            Needs::Nothing
        } else if !field_selector.contains('\\') && field_selector.split(',').all(of_key) {
            Needs::Key
        } else {
            Needs::Json
        };
        Ok(Self { labels, fields, needs, reach: None, inactive: BTreeSet::new(), hides_drills: false, _memory })
    }

    /// Excludes the objects that a provider's claim does not cover.
    #[must_use]
    pub fn within(self, claim: Option<&Claim>) -> Self {
        Self { reach: claim.and_then(|claim| claim.reach.clone()), ..self }
    }

    /// Excludes the inactive logical clusters, for a provider that reads across all consumers. Excludes drills for
    /// anybody who reads across logical clusters.
    pub(crate) fn of_active(self, call: &Context<'_>, state: &State) -> Self {
        let applies = is_across_consumers(call) && !Mutant::InactiveConsumes.lives();
        let inactive = state.inactive_clusters().take_while(|_| applies).cloned().collect();
        Self { inactive, hides_drills: call.cluster.is_none(), ..self }
    }

    /// Whether the selection matches all objects.
    pub(crate) fn is_everything(&self) -> bool {
        self.is_unrestricted() && !self.hides_drills
    }

    /// Whether the selection matches all objects that a state has.
    pub(crate) fn is_everything_in(&self, state: &State) -> bool {
        self.is_unrestricted() && !(self.hides_drills && state.has_drills())
    }

    fn is_unrestricted(&self) -> bool {
        self.labels.is_empty() && self.needs == Needs::Nothing && self.reach.is_none() && self.inactive.is_empty()
    }

    /// The name that the field selector requires, if it requires one.
    pub(crate) fn name(&self) -> Option<&str> {
        self.fields.name().filter(|name| !name.is_empty())
    }

    /// Whether the object at the key matches, by its stored content and the current defaults. [`Selection::chosen`]
    /// also accounts for conversion webhooks.
    pub(crate) fn wants(&self, key: &Key, object: &Object) -> bool {
        self.wants_labels(key, object) && self.wants_fields(key, object)
    }

    /// Whether the selector tests fields that conversion may change for the request.
    pub(crate) fn needs_view(&self, view: &View) -> bool {
        self.needs == Needs::Json && view.kind().custom().is_some()
    }

    /// Filters the objects, as the request sees them.
    ///
    /// # Errors
    /// A conversion failed.
    pub(crate) async fn chosen(&self, view: &View, mut objects: Objects) -> Result<Objects, ApiError> {
        objects.retain(|(key, object)| {
            if self.tells(view, object) {
                self.wants(key, object)
            } else {
                self.wants_labels(key, object) && self.fields.name().is_none_or(|name| name == key.name())
            }
        });
        let others = objects.iter().filter(|(_, object)| !self.tells(view, object));
        let _trees = memory::hold(|| others.clone().map(|(_, object)| memory::tree_bytes(&object.text())).sum())?;
        let others = others.map(|(_, object)| parsed(&object.bytes())).collect::<Result<Vec<_>, _>>()?;
        let mut seen = view.converted(others).await?.into_iter();
        objects.retain(|(_, object)| {
            self.tells(view, object) || seen.next().is_some_and(|object| self.fields.matches(&object))
        });
        Ok(objects)
    }

    /// Whether the stored object suffices to evaluate the selectors.
    fn tells(&self, view: &View, object: &Object) -> bool {
        !self.needs_view(view) || view.passes(object)
    }

    fn wants_labels(&self, key: &Key, object: &Object) -> bool {
        (self.labels.is_empty() || self.labels.matches_with(|key| object.label(key)))
            && self.reach.as_ref().is_none_or(|reach| reach.opens(key, object))
            && (self.inactive.is_empty() || !self.inactive.contains(key.cluster_str()))
            && !(self.hides_drills && is_drill(key.cluster_str()))
    }

    fn wants_fields(&self, key: &Key, object: &Object) -> bool {
        match self.needs {
            Needs::Nothing => true,
            Needs::Key => {
                if let Some(name) = self.fields.name()
                    && name != key.name()
                {
                    return false;
                }
                let metadata = serde_json::json!({"metadata": {"name": key.name(), "namespace": key.namespace()}});
                self.fields.matches(&metadata)
            }
            Needs::Json => {
                let object = hanse_schema::json::parse(&object.bytes());
                object.is_ok_and(|object| self.fields.matches(&object))
            }
        }
    }
}
