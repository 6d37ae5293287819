//! The write path that all verbs share, from the desired object to the committed one:
//!
//! ```text
//! defaults ──► managed fields ──► mutating admission ──► rules, validation ──► validating admission, quotas ──►
//! status of CRDs, policies, exports and bindings ──► encoding
//! ```
//! Verbs differ in how they compute the desired object. Kinds differ in where it is committed: in a transaction of the
//! group ([`create`](crate::create), `change`), or in a row of the tree (`hanse_api_workspace`). Add a check for
//! all writes here, or to [`Admission`](hanse_api_admission::Admission).

use bytes::Bytes;
use hanse_schema::apply::keep_times;
use hanse_schema::default::account_token::is_account_token;
use hanse_schema::default::certificate::Requester;
use hanse_schema::kind::Subresource;
use hanse_schema::{default, json, metadata, validate};
use hanse_store::object::Draft;
use serde_json::Value;

use crate::account_secret;
use crate::body::agree_on_namespace;
use crate::call::Call;
use crate::delete_options::DeleteOptions;
use crate::managed_fields::Manager;
use hanse_api_admission::Operation;
use hanse_api_admission::policy;
use hanse_api_admission::write_rules::{self, AFTER_ADMISSION};
use hanse_api_authn::user::User;
use hanse_api_http::memory;
use hanse_api_http::query::WriteOptions;
use hanse_api_http::status::ApiError;
use hanse_api_kinds::crds::StatusCommit;
use hanse_api_kinds::stored_object;

/// The desired object that a verb has computed.
pub struct Desired {
    /// The object in canonical form, in the version of the request.
    pub object: Value,
    /// Whether its `managedFields` are already up to date, as after a server-side apply.
    pub managed: bool,
    /// Texts for `Warning` headers.
    pub warnings: Vec<String>,
}

/// The object after the write.
pub(crate) struct WriteResult {
    /// The stored bytes, or the last ones if the write deleted the object.
    pub(crate) bytes: Bytes,
    pub(crate) warnings: Vec<String>,
}

/// A write after mutating admission.
pub struct Write<'a> {
    call: &'a Call<'a>,
    operation: Operation,
    managed: bool,
    /// Texts for `Warning` headers.
    warnings: Vec<String>,
}

impl<'a> Write<'a> {
    /// Sets defaults and server-set fields, updates `managedFields`, and runs mutating admission. `old` is the stored
    /// object, or `None` on creation.
    ///
    /// # Errors
    /// A policy or a webhook denies the write, or cannot be run.
    pub async fn begin(
        (call, options): (&'a Call<'a>, &WriteOptions),
        old: Option<Value>,
        desired: Desired,
    ) -> Result<Self, ApiError> {
        let Desired { mut object, managed, mut warnings } = desired;
        call.warnings.add(&warnings);
        default::defaults(call.kind, &mut object);
        match &old {
            Some(old) => ready_changed(call, &mut object, old),
            None => metadata::of_mut(&mut object).into_iter().for_each(metadata::wipe_system_fields),
        }
        memory::reserve_object(&object)?;
        if !managed {
            Manager::new(call, options).update(old.as_ref(), &mut object).await;
        }
        // The creator owns nothing that the server adds.
        if old.is_none() {
            ready_new(call, &mut object);
        }
        annotate(call, &mut object);
        let mut operation = match old {
            Some(old) => Operation::update(object, old, options.dry_run),
            None => Operation::create(object, options.dry_run),
        };
        let told = call.admission.mutate(call, &mut operation).await?;
        warnings.extend(write_rules::single_owners(&mut operation.object, AFTER_ADMISSION));
        agree_on_namespace(call, &mut operation.object)?;
        let mut write = Self { call, operation, managed, warnings };
        if let Some(told) = told {
            write.changed(told);
        }
        Ok(write)
    }

    /// Reapplies defaults and server-set fields after a policy or webhook may have changed the object.
    pub fn changed(&mut self, warnings: Vec<String>) {
        self.warnings.extend(warnings);
        ready(self.call, &mut self.operation.object, old_of(&self.operation.old));
        annotate(self.call, &mut self.operation.object);
    }

    /// The operation that admission sees.
    pub fn operation(&mut self) -> &mut Operation {
        &mut self.operation
    }

    /// Adds texts for `Warning` headers.
    pub fn warn(&mut self, warnings: Vec<String>) {
        self.warnings.extend(warnings);
    }

    /// The new object.
    pub fn object(&self) -> &Value {
        &self.operation.object
    }

    /// The existing object; null on creation.
    pub fn old(&self) -> &Value {
        &self.operation.old
    }

    /// Like [`Write::object`], but mutable, for kind-specific fields.
    pub fn object_mut(&mut self) -> &mut Value {
        &mut self.operation.object
    }

    /// Prepares a new object for another attempt, optionally under a new name, on which other fields may depend.
    pub fn renew(&mut self, name: Option<&str>) {
        let object = &mut self.operation.object;
        if let (Some(name), Some(metadata)) = (name, metadata::of_mut(object)) {
            metadata::set_field(metadata, "name", Value::from(name));
        }
        ready(self.call, object, None);
        annotate(self.call, object);
    }

    /// Runs validation and validating admission: [`Write::validate`], then [`Write::approve`].
    ///
    /// # Errors
    /// The object is invalid, or admission denies the write.
    pub(crate) async fn check(&mut self) -> Result<StatusCommit, ApiError> {
        self.validate()?;
        self.approve().await
    }

    /// Validates the object against the rules of the server and of its kind.
    ///
    /// # Errors
    /// The object breaks one of these rules.
    pub fn validate(&mut self) -> Result<(), ApiError> {
        let Self { call, operation, .. } = self;
        if let Some(old) = old_of(&operation.old) {
            keep_times(old, &mut operation.object);
        }
        let (object, old) = (&operation.object, old_of(&operation.old));
        let (levels, limit) = (json::object_depth(object), call.kind.depth_limit());
        if levels > limit {
            return Err(ApiError::BadRequest(format!(
                "the object is nested {levels} levels deep, the limit is {limit}"
            )));
        }
        write_rules::may_change(call, object, old)?;
        if old.is_none() {
            hanse_api_export::write::may_create(call, object)?;
        }
        let mut causes = match old {
            Some(old) => validate::update(call.kind, call.subresource, object, old),
            None => validate::create(call.kind, object),
        };
        causes.extend(policy::check::causes(call.kind, call.subresource, object, &operation.old));
        if !causes.is_empty() {
            return Err(ApiError::invalid(&call.kind.group, &call.kind.kind, metadata::name(object), causes));
        }
        Ok(())
    }

    /// Runs validating policies, webhooks and quotas on a valid object, and computes its status. Returns the
    /// preconditions and operations to commit with it.
    ///
    /// # Errors
    /// The write is denied.
    pub async fn approve(&mut self) -> Result<StatusCommit, ApiError> {
        let Self { call, operation, warnings, .. } = self;
        hanse_api_admission::platform_roles::mark(call, operation);
        let (told, quotas) = call.admission.validate(call, operation).await?;
        warnings.extend(told);
        let now = call.now_text();
        let mut settled = call
            .services
            .crds
            .compute_status(&**call.home, &now, call.cluster, call.kind, &mut operation.object)
            .await?;
        settled.conditions.extend(quotas);
        call.admission.complete(call, &mut operation.object);
        hanse_api_export::write::complete(call, &mut operation.object, &operation.old, &mut settled, warnings).await?;
        warnings.extend(validate::warnings(call.kind, &operation.object, old_of(&operation.old)));
        call.view.complete(&mut operation.object);
        Ok(settled)
    }

    /// Encodes the object in its storage version.
    ///
    /// # Errors
    /// It is too large, or a conversion failed.
    pub(crate) async fn encode(&self) -> Result<Draft, ApiError> {
        let object = &self.operation.object;
        // Most objects are stored unchanged and need no copy.
        if self.call.view.is_stored()
            && !is_account_token(object)
            && let Ok(draft) = stored_object::draft(object)
        {
            return Ok(draft);
        }
        self.encoded(object.clone()).await
    }

    /// As [`Write::encode`], for a write that is tried once, with texts for `Warning` headers.
    ///
    /// # Errors
    /// As [`Write::encode`].
    pub(crate) async fn into_draft(mut self) -> Result<(Draft, Vec<String>), ApiError> {
        let object = self.operation.object.take();
        let draft = self.encoded(object).await?;
        Ok((draft, self.into_warnings()))
    }

    async fn encoded(&self, object: Value) -> Result<Draft, ApiError> {
        let mut stored = self.call.view.to_stored(object).await?;
        if self.operation.old.is_null() {
            account_secret::fill(self.call, &mut stored).await?;
        }
        if self.managed { stored_object::draft(&stored) } else { stored_object::lean_draft(stored) }
    }

    /// Texts for `Warning` headers, without duplicates.
    pub fn into_warnings(self) -> Vec<String> {
        let mut once = Vec::with_capacity(self.warnings.len());
        for text in self.warnings {
            if !once.contains(&text) {
                once.push(text);
            }
        }
        once
    }
}

/// Runs policies and webhooks on a deletion. Returns texts for `Warning` headers.
///
/// # Errors
/// As [`Write::begin`].
pub(crate) async fn check_deletion(
    call: &Call<'_>,
    old: Value,
    options: &DeleteOptions,
) -> Result<Vec<String>, ApiError> {
    let mut deletion = Operation::delete(old, options.to_json(), options.dry_run);
    Ok(check_unstored(call, &mut deletion, |_| Ok(())).await?.1)
}

/// The write path for an operation that stores no object: a deletion or a token request. `validate` runs between
/// mutating and validating admission. Returns its result, and texts for `Warning` headers.
///
/// # Errors
/// Those of [`Write::begin`] and of `validate`.
pub(crate) async fn check_unstored<T>(
    call: &Call<'_>,
    operation: &mut Operation,
    validate: impl FnOnce(&mut Value) -> Result<T, ApiError>,
) -> Result<(T, Vec<String>), ApiError> {
    let mut warnings = call.admission.mutate(call, operation).await?.unwrap_or_default();
    let valid = validate(&mut operation.object)?;
    warnings.extend(call.admission.validate(call, operation).await?.0);
    Ok((valid, warnings))
}

fn old_of(old: &Value) -> Option<&Value> {
    Some(old).filter(|old| !old.is_null())
}

/// Adds the logical cluster's annotation. Runs after `managedFields` are computed, so that no manager owns it.
fn annotate(call: &Call<'_>, object: &mut Value) {
    if let Some(cluster) = call.cluster {
        stored_object::annotate_cluster(object, cluster);
    }
}

/// Applies defaults and sets the fields that clients cannot set.
fn ready(call: &Call<'_>, object: &mut Value, old: Option<&Value>) {
    default::defaults(call.kind, object);
    match old {
        Some(old) => ready_changed(call, object, old),
        None => ready_new(call, object),
    }
}

fn ready_new(call: &Call<'_>, object: &mut Value) {
    default::for_create(call.kind, object);
    if write_rules::is_signing_request(call.kind) {
        let User { name, uid, groups, extra } = call.user;
        let extra = extra.iter().map(|(key, texts)| (key.clone(), Value::from(texts.clone()))).collect();
        let requester = Requester { username: name, uid, groups, extra: Some(&extra) };
        default::certificate::set_requester(object, requester);
    }
    let (uid, now) = (stored_object::uuid(&*call.services.random), call.now_text());
    if let Some(metadata) = metadata::of_mut(object) {
        metadata::set_field(metadata, "uid", Value::from(uid));
        metadata::set_field(metadata, "creationTimestamp", Value::from(now));
    }
}

fn ready_changed(call: &Call<'_>, object: &mut Value, old: &Value) {
    default::for_update(call.kind, call.subresource, object, old);
    if write_rules::is_signing_request(call.kind) && call.subresource != Subresource::Object {
        default::certificate::stamp_conditions(object, old, &call.now_text());
    }
    if let Some(metadata) = metadata::of_mut(object)
        && call.kind.unconditional_update
        && !metadata.contains_key("resourceVersion")
    {
        metadata::set_field(metadata, "resourceVersion", Value::from(metadata::resource_version(old)));
    }
}
