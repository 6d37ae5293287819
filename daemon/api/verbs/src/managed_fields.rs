//! Who owns which field: `metadata.managedFields` of every object that is written (KEP-555).

use hanse_schema::apply::set::Set;
use hanse_schema::apply::shape::Shape;
use hanse_schema::apply::update::{Force, OneVersion, Versions};
use hanse_schema::apply::{Scaled, Writer, ignored, name};
use hanse_schema::kind::{CustomVersion, Kind};
use hanse_schema::metadata;
use hanse_schema::types::autoscaling::SCALE;
use http::header::USER_AGENT;
use serde_json::Value;

use crate::call::Call;
use hanse_api_http::query::WriteOptions;
use hanse_api_http::status::Failure;
use hanse_api_kinds::conversion_memo::ConversionMemo;

/// Writes down what one request does to the owners of fields.
pub(crate) struct Manager<'a> {
    call: &'a Call<'a>,
    name: String,
    now: String,
    ignored: Set,
    versions: AllVersions<'a>,
}

impl<'a> Manager<'a> {
    /// For a write with these options.
    pub(crate) fn new(call: &'a Call<'a>, options: &WriteOptions) -> Self {
        let agent = call.header(USER_AGENT).map(String::from_utf8_lossy).unwrap_or_default();
        Self {
            call,
            name: name::manager(&options.field_manager, &agent),
            now: call.now_text(),
            ignored: ignored(call.kind, call.part),
            versions: AllVersions::of(call),
        }
    }

    fn writer(&self) -> Writer<'_> {
        // Events are stored, and everything behind the decoder sees them, in one form.
        let (kind, subresource) = (self.call.kind.stored(), self.call.part.segment().unwrap_or_default());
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

    /// Sets `managedFields` of an object that is about to be stored; `live` is the stored one, nothing on creation.
    /// Where they cannot be computed, as while a conversion webhook is down, they stay as they were.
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

    /// The stored object with the applied one laid over it.
    ///
    /// # Errors
    /// 409 with a cause for each field that somebody else owns; what else upstream refuses.
    pub(crate) fn apply(&self, live: Option<&Value>, applied: &Value, force: bool) -> Result<Value, Failure> {
        Ok(self.writer().apply(live, applied, forced(force))?)
    }

    /// The scale of a stored object with the applied one laid over it. Its `managedFields` are those that the object has then:
    /// who owns the number of replicas in one of them owns it in the other.
    ///
    /// # Errors
    /// As [`Manager::apply`].
    pub(crate) fn apply_scale(
        &self,
        (object, mut scale): (&Value, Value),
        applied: &Value,
        force: bool,
    ) -> Result<Value, Failure> {
        let versions = self.call.kind.custom().into_iter().flat_map(|custom| custom.versions.iter());
        let places: Vec<(&str, Vec<&str>)> = versions.map(place_of_replicas).collect();
        let paths: Vec<(&str, &[&str])> = places.iter().map(|(version, path)| (*version, &**path)).collect();
        let entries = object["metadata"].get(MANAGED_FIELDS);
        let scaled = Scaled { entries, api_version: &self.versions.api_version, paths: &paths };
        set_entries(&mut scale, scaled.to_scale().map_err(Failure::Unknown)?);
        let (shape, api_version, ignored) = (Shape::Type(&SCALE), "autoscaling/v1", Set::new());
        let versions = OneVersion { api_version, shape };
        let writer =
            Writer { shape, api_version, kind: SCALE.name, ignored: &ignored, versions: &versions, ..self.writer() };
        let mut scale = writer.apply(Some(&scale), applied, forced(force))?;
        let entries = scaled.to_object(scale["metadata"].get(MANAGED_FIELDS)).map_err(Failure::Unknown)?;
        set_entries(&mut scale, entries);
        Ok(scale)
    }
}

const fn forced(force: bool) -> Force {
    if force { Force::Yes } else { Force::No }
}

/// A version of a kind, and where its objects have the wanted number of replicas.
fn place_of_replicas(version: &CustomVersion) -> (&str, Vec<&str>) {
    let path = version.scale.iter().flat_map(|scale| &scale.spec_replicas);
    (&*version.api_version, path.map(AsRef::as_ref).collect())
}

/// Sets `managedFields`, or takes them away.
pub(crate) fn set_entries(object: &mut Value, entries: Option<Value>) {
    if let Some(metadata) = metadata::of_mut(object) {
        match entries {
            Some(entries) => metadata::set_field(metadata, MANAGED_FIELDS, entries),
            None => drop(metadata.shift_remove(MANAGED_FIELDS)),
        }
    }
}

const MANAGED_FIELDS: &str = "managedFields";

/// The versions in which the fields of an object can have been written: those of its definition, served or not. Who has written in
/// one that is not served any more still owns what it has set.
struct AllVersions<'a> {
    api_version: String,
    /// The kind in whose form the objects are stored.
    kind: &'a Kind,
    memo: Option<&'a ConversionMemo>,
}

impl<'a> AllVersions<'a> {
    fn of(call: &'a Call<'a>) -> Self {
        let kind = call.kind.stored();
        Self { api_version: kind.api_version(), kind, memo: call.view.memo.as_deref() }
    }
}

impl Versions for AllVersions<'_> {
    fn shape(&self, api_version: &str) -> Option<Shape<'_>> {
        match self.kind.custom() {
            Some(custom) if self.memo.is_some() => {
                custom.version(api_version).map(|version| Shape::custom(&version.schema))
            }
            // What `convert` gives is the object of the request, whose schema knows all its fields.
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
