//! The write path for a Workspace: [`Write`], with admission sent to the parent's home if that is another region.
//! Creations, changes, moves and restores all use it.

use hanse_schema::{metadata, validate};
use hanse_store::txn::Precondition;
use serde_json::Value;

use super::parent_admission::ParentAdmission;
use super::{Sender, content};
use hanse_api_http::query::WriteOptions;
use hanse_api_http::status::ApiError;
use hanse_api_verbs::call::Call;
use hanse_api_verbs::write::{Desired, Write};

/// A write of a Workspace that has passed mutating admission.
pub(super) struct RowWrite<'a> {
    pub(super) write: Write<'a>,
    parent: ParentAdmission<'a>,
}

impl<'a> RowWrite<'a> {
    /// As [`Write::begin`].
    pub(super) async fn begin(
        call: &'a Call<'a>,
        sender: &'a Sender<'a>,
        options: &WriteOptions,
        old: Option<Value>,
        desired: Desired,
    ) -> Result<Self, ApiError> {
        let mut parent = ParentAdmission::of(call, sender, call.cluster.ok_or(ApiError::MethodNotServed)?);
        let exists = old.is_some();
        let mut write = Write::begin((call, options), old, desired).await?;
        let name = metadata::name(write.object()).to_owned();
        if let Some(warnings) = parent.mutate(&name, write.operation()).await? {
            write.changed(warnings);
        }
        if let Some(claim) = call.claim {
            hanse_api_export::write::within(call, claim, write.object_mut())?;
        }
        if exists {
            content::keep_finalizer(write.object_mut());
        }
        may_set_system_fields(call, write.object(), exists.then(|| write.old()))?;
        Ok(Self { write, parent })
    }

    /// As [`Write::approve`].
    pub(super) async fn approve(&mut self) -> Result<(), ApiError> {
        let name = metadata::name(self.write.object()).to_owned();
        let warnings = self.parent.validate(&name, self.write.operation()).await?;
        self.write.warn(warnings);
        self.write.approve().await.map(drop)?;
        self.parent.expect_whole().await
    }

    /// As [`ParentAdmission::quotas`].
    pub(super) async fn quotas(&self) -> Result<Vec<Precondition>, ApiError> {
        self.parent.quotas(metadata::name(self.write.object())).await
    }

    /// Validates and approves. Returns the object to commit, and texts for `Warning` headers.
    pub(super) async fn finish(mut self) -> Result<(Value, Vec<String>), ApiError> {
        self.write.validate()?;
        self.approve().await?;
        Ok((self.write.object_mut().take(), self.write.into_warnings()))
    }
}

/// Only `system:masters` set the fields that the system writes.
pub(super) fn may_set_system_fields(call: &Call<'_>, object: &Value, old: Option<&Value>) -> Result<(), ApiError> {
    match validate::workspace::forbidden_to_users(object, old).filter(|_| !call.user.is_master()) {
        Some(why) => Err(ApiError::forbidden(call.subject(metadata::name(old.unwrap_or(object))), why)),
        None => Ok(()),
    }
}
