//! Converts custom resources between their storage version and the version of a request.
//!
//! A custom resource is stored in the storage version of its CRD, according to that version's schema at the time of the
//! write. The stored bytes are served without parsing if the request is for the storage version and the CRD has not
//! been written since.
//!
//! Otherwise, and if the last writer did not know the CRD ([`take_over`]), the object is decoded by the schema of its
//! stored version, converted, and pruned to the schema of the request's version. Unknown fields are dropped, and the
//! defaults are those of the stored version.
//!
//! The objects of a cached resource always take that way, because their writer has another CRD.
//!
//! Built-in kinds are stored as they are served, except Events, which [`hanse_schema::convert`] translates.
//!
//! [`take_over`]: hanse_store::object::take_over

use std::sync::{Arc, Weak};

use bytes::Bytes;
use hanse_schema::kind::{Custom, Kind, SchemaText, Selectable, Shape};
use hanse_schema::structural;
use hanse_schema::structural::schema::Schema;
use hanse_store::key::Scope;
use hanse_store::object::{Object, begin_with_version};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;

use crate::conversion::Converter;
use crate::conversion_memo::ConversionMemo;
use crate::crds::{CrdCache, ServedKind};
use crate::stored_object::{annotate_cluster, parsed};
use hanse_api_http::chunk::Chunk;
use hanse_api_http::memory;
use hanse_api_http::status::ApiError;

/// A list is converted in batches whose trees of values take about this much memory.
const BATCH_TREE_BYTES: usize = 8 << 20;

/// Converts the objects of one kind for the reads and writes of one request.
#[derive(Clone)]
pub struct View {
    found: ServedKind,
    converter: Converter,
    /// Set if the CRD has a conversion webhook or conversion rules.
    pub memo: Option<Arc<ConversionMemo>>,
    /// The place of the objects, if they come from a cached resource.
    pub cache: Option<Arc<Scope>>,
}

impl View {
    /// A view of the objects of a kind.
    pub fn new(found: ServedKind, converter: Converter) -> Self {
        let converts =
            found.kind.custom().is_some_and(|custom| custom.conversion.is_some() || !custom.rules.is_empty());
        Self { found, converter, memo: converts.then(Arc::default), cache: None }
    }

    /// Repeats a managed fields computation until all the conversions that it needs have been fetched.
    pub async fn converting<T>(&self, mut compute: impl FnMut() -> T) -> T {
        loop {
            let result = compute();
            let (Some(memo), Some(custom)) = (&self.memo, self.found.kind.custom()) else { return result };
            if !Box::pin(memo.fetch(&self.converter, custom)).await {
                return result;
            }
        }
    }

    /// The kind in the version of the request.
    pub fn kind(&self) -> &Kind {
        &self.found.kind
    }

    /// The CRD lookup result that the view is based on.
    pub fn found(&self) -> &ServedKind {
        &self.found
    }

    /// Advances the view to a newer revision of its CRD. Returns false if the kind has changed.
    pub fn renew(&mut self, found: &ServedKind) -> bool {
        let is_same = self.found.digest == found.digest;
        if is_same {
            (self.found.since, self.found.stored) = (found.since, Weak::clone(&found.stored));
        }
        is_same
    }

    /// The view for a watch, without anything that grows with the CRD. It serves only the objects that
    /// [pass](View::passes), and its kind has no columns. For the rest see [`View::whole`].
    #[must_use]
    pub fn stripped(&self) -> Self {
        let Some(custom) = self.found.kind.custom() else { return self.clone() };
        let status = || (Box::<str>::from("status"), Schema { default: Some(Value::Null), ..Schema::default() });
        let properties = has_default_status(custom).then(status).into_iter().collect();
        let custom = Custom {
            schema: Arc::new(Schema { properties, ..Schema::default() }),
            document: SchemaText::of(&Value::Null),
            storage_version: custom.storage_version.clone(),
            versions: Vec::new().into(),
            conversion: None,
            rules: Arc::default(),
            bound_as: custom.bound_as.clone(),
            patch_strategies: Arc::clone(&custom.patch_strategies),
        };
        let kind = Kind {
            shape: Shape::Structural(Arc::new(custom)),
            columns: Vec::new(),
            selectable: Selectable::Metadata,
            scale: None,
            deprecation: None,
            ..Kind::clone(&self.found.kind)
        };
        Self::new(ServedKind { kind: Arc::new(kind), ..self.found.clone() }, self.converter.clone())
    }

    /// Undoes [`View::stripped`] for a custom kind. Compiles the CRD if it is not cached.
    ///
    /// # Errors
    /// 410: the CRD was replaced or deleted, and the event of that has left the history.
    pub fn whole(&self, crds: &CrdCache) -> Result<Self, ApiError> {
        let expired = || ApiError::Expired(format!("too old resource version: {}", self.found.since));
        Ok(Self::new(crds.again(&self.found).ok_or_else(expired)?, self.converter.clone()))
    }

    /// Whether the stored bytes can be served unchanged.
    pub fn passes(&self, object: &Object) -> bool {
        match self.found.kind.custom() {
            None => true,
            Some(custom) => {
                self.is_stored_version(custom)
                    && !self.found.kind.is_cached()
                    && object.revision() > self.found.since
                    && object.begins_with_version(&custom.storage_version)
                    && !lacks_default_status(custom, object)
            }
        }
    }

    /// Fills in defaults that a write has dropped or skipped, such as that of `status` on create. kube-apiserver does
    /// this on read, but here the stored bytes are served unchanged. [`View::to_stored`] does it for other versions.
    pub fn complete(&self, value: &mut Value) {
        if let Some(custom) = self.found.kind.custom().filter(|custom| self.is_stored_version(custom)) {
            // As in a read, a default that does not fit is left out.
            structural::default::apply(value, &custom.schema).unwrap_or_default();
        }
    }

    /// Whether the request is for the storage version.
    pub fn is_stored(&self) -> bool {
        self.found.kind.custom().is_none_or(|custom| self.is_stored_version(custom))
    }

    fn is_stored_version(&self, custom: &Custom) -> bool {
        custom.storage_version == self.found.kind.api_version()
    }

    /// The bytes that are served for an object.
    ///
    /// # Errors
    /// The conversion failed; those of [`memory::reserve_call`].
    pub async fn bytes(&self, object: &Object) -> Result<Bytes, ApiError> {
        if self.passes(object) {
            return Ok(object.bytes());
        }
        self.restored(&object.bytes()).await
    }

    /// Decodes and converts stored bytes that cannot be served unchanged.
    ///
    /// # Errors
    /// As [`View::bytes`].
    pub async fn restored(&self, stored: &[u8]) -> Result<Bytes, ApiError> {
        let value = single(self.converted(vec![parsed(stored)?]).await?)?;
        Ok(Bytes::from(value.to_string()))
    }

    /// The bytes that are served for an object that has just been written, from those that are stored.
    ///
    /// # Errors
    /// As [`View::bytes`].
    pub async fn written(&self, stored: Bytes) -> Result<Bytes, ApiError> {
        if self.found.kind.custom().is_none_or(|_| begin_with_version(&stored, &self.found.kind.api_version())) {
            return Ok(stored);
        }
        self.restored(&stored).await
    }

    /// The bytes that are served for many objects, with one conversion for each batch of those that need one.
    ///
    /// # Errors
    /// As [`View::bytes`] and [`memory::reserve`].
    pub async fn all(&self, objects: Vec<Arc<Object>>) -> Result<Vec<Chunk>, ApiError> {
        let others: Vec<usize> = (0..objects.len()).filter(|index| !self.passes(&objects[*index])).collect();
        let mut all: Vec<Chunk> = objects.into_iter().map(Chunk::from).collect();
        let mut rest = others.as_slice();
        while !rest.is_empty() {
            let (mut count, mut bytes) = (0, 0);
            while count < rest.len() && bytes < BATCH_TREE_BYTES {
                bytes += memory::tree_bytes(&all[rest[count]].bytes());
                count += 1;
            }
            let (batch, later) = rest.split_at(count);
            rest = later;
            let trees = memory::hold(|| bytes)?;
            let values = batch.iter().map(|index| parsed(&all[*index].bytes())).collect::<Result<Vec<_>, _>>()?;
            let mut written = 0;
            for (index, value) in batch.iter().zip(self.converted(values).await?) {
                let text = value.to_string();
                written += text.capacity();
                all[*index] = Bytes::from(text).into();
            }
            drop(trees);
            memory::reserve(written)?;
        }
        Ok(all)
    }

    /// An object as the request sees it.
    ///
    /// # Errors
    /// As [`View::bytes`].
    pub async fn value(&self, object: &Object) -> Result<Value, ApiError> {
        let value = parsed(&object.bytes())?;
        if self.passes(object) {
            return Ok(value);
        }
        single(self.converted(vec![value]).await?)
    }

    /// Converts stored objects to the request's version, with one conversion for all that need one. A webhook receives
    /// them pruned and defaulted by the schema of their stored version, because it may rely on those defaults.
    ///
    /// # Errors
    /// As [`View::bytes`].
    pub async fn converted(&self, mut values: Vec<Value>) -> Result<Vec<Value>, ApiError> {
        let Some(custom) = self.found.kind.custom() else { return Ok(values) };
        let desired = self.found.kind.api_version();
        let is_other: Vec<bool> = values.iter().map(|value| value["apiVersion"] != desired).collect();
        for value in &mut values {
            // As in kcp, a cached object looks like one of the consumer's own.
            if let Some(consumer) = self.converter.cluster.as_ref().filter(|_| self.found.kind.is_cached()) {
                annotate_cluster(value, consumer);
            }
            // A CRD may have gained a large default after many small objects were stored.
            memory::reserve_call(restore_in_own_version(custom, value))?;
        }
        let mut values = self.converter.convert(custom, &desired, values).await?;
        for (value, _) in values.iter_mut().zip(is_other).filter(|(_, is_other)| *is_other) {
            structural::decode::conform(value, &custom.schema);
        }
        Ok(values)
    }

    /// Converts an object from the request to the storage version. Prunes and defaults it as if a client had sent it in
    /// that version, because requests for that version get the stored bytes.
    ///
    /// # Errors
    /// As [`View::bytes`].
    pub async fn to_stored(&self, value: Value) -> Result<Value, ApiError> {
        let custom = self.found.kind.custom().filter(|custom| !self.is_stored_version(custom));
        let Some(custom) = custom else { return Ok(value) };
        let mut value = single(self.converter.convert(custom, &custom.storage_version, vec![value]).await?)?;
        restore_in_own_version(custom, &mut value);
        Ok(value)
    }
}

/// Whether the schema has a default for `status`, and the object has no `status`. Older daemons store new objects this
/// way.
fn lacks_default_status(custom: &Custom, object: &Object) -> bool {
    #[derive(Deserialize)]
    struct Top {
        status: Option<IgnoredAny>,
    }
    has_default_status(custom) && !serde_json::from_slice(&object.text()).is_ok_and(|top: Top| top.status.is_some())
}

fn has_default_status(custom: &Custom) -> bool {
    custom.schema.properties.get("status").is_some_and(|status| status.default.is_some())
}

/// Prunes and defaults an object by the schema of its own version, whether or not that version is served.
/// Returns the memory that the defaults added.
fn restore_in_own_version(custom: &Custom, value: &mut Value) -> usize {
    let version = value["apiVersion"].as_str().and_then(|version| custom.version(version));
    version.map_or(0, |version| structural::decode::restore(value, &version.schema))
}

/// The only object that a conversion of one gives.
fn single(mut values: Vec<Value>) -> Result<Value, ApiError> {
    values.pop().ok_or_else(|| ApiError::Internal("a conversion gave no object".to_owned()))
}
