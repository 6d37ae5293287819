//! Field ownership: maintains `metadata.managedFields` on every write (KEP-555).

use hanse_schema::apply::set::Set;
use hanse_schema::apply::shape::Shape;
use hanse_schema::apply::update::{Force, OneVersion, Versions};
use hanse_schema::apply::{Scaled, Writer, ignored, name};
use hanse_schema::kind::{CustomVersion, Kind};
use hanse_schema::kinds::storage_kind;
use hanse_schema::metadata;
use hanse_schema::types::autoscaling::SCALE;
use http::header::USER_AGENT;
use serde_json::Value;

use crate::call::Call;
use hanse_api_http::query::WriteOptions;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::conversion_memo::ConversionMemo;

/// The field manager of one request.
pub(crate) struct Manager<'a> {
    call: &'a Call<'a>,
    name: String,
    now: String,
    ignored: Set,
    versions: AllVersions<'a>,
}

impl<'a> Manager<'a> {
    /// Creates the manager for a write with these options.
    pub(crate) fn new(call: &'a Call<'a>, options: &WriteOptions) -> Self {
        let agent = call.header(USER_AGENT).map(String::from_utf8_lossy).unwrap_or_default();
        Self {
            call,
            name: name::manager(&options.field_manager, &agent),
            now: call.now_text(),
            ignored: ignored(call.kind, call.subresource),
            versions: AllVersions::of(call),
        }
    }

    fn writer(&self) -> Writer<'_> {
        // Events have one stored representation, which is all that the code after the decoder sees.
        let (kind, subresource) = (storage_kind(self.call.kind), self.call.subresource.segment().unwrap_or_default());
        Writer {
            shape: Shape::from(&kind.shape),
            api_version: &self.versions.api_version,
            kind: &kind.kind,
            manager: &self.name,
            subresource,
            now: &self.now,
            ignored: &self.ignored,
            versions: &self.versions,
        }
    }

    /// Sets `managedFields` of an object that is about to be stored. `live` is the stored object, or `None` on
    /// creation. If the entries cannot be computed, as while a conversion webhook is down, they stay unchanged.
    pub(crate) async fn update(&self, live: Option<&Value>, object: &mut Value) {
        let given = self.versions.memo.map(|_| object["metadata"].get(MANAGED_FIELDS).cloned());
        let update = || {
            if let Some(given) = &given {
                set_entries(object, given.clone());
            }
            self.writer().update(live, object)
        };
        if let Err(why) = self.call.view.converting(update).await {
            tracing::debug!(why, "the owners of an object's fields could not be computed");
            set_entries(object, live.and_then(|live| live["metadata"].get(MANAGED_FIELDS)).cloned());
        }
    }

    /// Merges the applied configuration into the stored object.
    ///
    /// # Errors
    /// 409 with a cause for each field that another manager owns; the other errors of upstream's apply.
    pub(crate) fn apply(&self, live: Option<&Value>, applied: &Value, force: bool) -> Result<Value, ApiError> {
        Ok(self.writer().apply(live, applied, forced(force))?)
    }

    /// Merges the applied configuration into the Scale of a stored object. The result has the object's new
    /// `managedFields`: the owner of the replica count is the same in the Scale and in the object.
    ///
    /// # Errors
    /// As [`Manager::apply`].
    pub(crate) fn apply_scale(
        &self,
        (object, mut scale): (&Value, Value),
        applied: &Value,
        force: bool,
    ) -> Result<Value, ApiError> {
        let versions = self.call.kind.custom().into_iter().flat_map(|custom| custom.versions.iter());
        let places: Vec<(&str, Vec<&str>)> = versions.map(place_of_replicas).collect();
        let paths: Vec<(&str, &[&str])> = places.iter().map(|(version, path)| (*version, &**path)).collect();
        let entries = object["metadata"].get(MANAGED_FIELDS);
        let scaled = Scaled { entries, api_version: &self.versions.api_version, paths: &paths };
        set_entries(&mut scale, scaled.to_scale().map_err(ApiError::Unknown)?);
        let (shape, api_version, ignored) = (Shape::Type(&SCALE), "autoscaling/v1", Set::new());
        let versions = OneVersion { api_version, shape };
        let writer =
            Writer { shape, api_version, kind: SCALE.name, ignored: &ignored, versions: &versions, ..self.writer() };
        let mut scale = writer.apply(Some(&scale), applied, forced(force))?;
        let entries = scaled.to_object(scale["metadata"].get(MANAGED_FIELDS)).map_err(ApiError::Unknown)?;
        set_entries(&mut scale, entries);
        Ok(scale)
    }
}

const fn forced(force: bool) -> Force {
    if force { Force::Yes } else { Force::No }
}

/// A version of a kind, and the path of the desired replica count in its objects.
fn place_of_replicas(version: &CustomVersion) -> (&str, Vec<&str>) {
    let path = version.scale.iter().flat_map(|scale| &scale.spec_replicas);
    (&*version.api_version, path.map(AsRef::as_ref).collect())
}

/// Sets or removes `managedFields`.
pub(crate) fn set_entries(object: &mut Value, entries: Option<Value>) {
    if let Some(metadata) = metadata::of_mut(object) {
        match entries {
            Some(entries) => metadata::set_field(metadata, MANAGED_FIELDS, entries),
            None => drop(metadata.shift_remove(MANAGED_FIELDS)),
        }
    }
}

const MANAGED_FIELDS: &str = "managedFields";

/// All versions of a CRD, served or not, in which an object's fields may have been written. A manager that wrote in a
/// version that is no longer served still owns its fields.
struct AllVersions<'a> {
    api_version: String,
    /// The kind in whose representation the objects are stored.
    kind: &'a Kind,
    memo: Option<&'a ConversionMemo>,
}

impl<'a> AllVersions<'a> {
    fn of(call: &'a Call<'a>) -> Self {
        let kind = storage_kind(call.kind);
        Self { api_version: kind.api_version(), kind, memo: call.view.memo.as_deref() }
    }
}

impl Versions for AllVersions<'_> {
    fn shape(&self, api_version: &str) -> Option<Shape<'_>> {
        match self.kind.custom() {
            Some(custom) if self.memo.is_some() => {
                custom.version(api_version).map(|version| Shape::custom(&version.schema))
            }
            // `convert` returns the request's object, so the request's schema covers all its fields.
            Some(custom) => custom.version(api_version).map(|_| Shape::custom(&custom.schema)),
            None => (api_version == self.api_version).then(|| Shape::from(&self.kind.shape)),
        }
    }

    fn convert(&self, object: &Value, api_version: &str) -> Result<Value, String> {
        if let Some(memo) = self.memo {
            return memo.get(object, api_version);
        }
        let mut object = object.clone();
        if let Some(fields) = object.as_object_mut() {
            fields.insert("apiVersion".to_owned(), Value::from(api_version));
        }
        Ok(object)
    }
}
