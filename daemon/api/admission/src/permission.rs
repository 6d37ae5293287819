//! Permissions that a write needs beyond its verb, depending on the object's content.

use hanse_api_kinds::type_spec::TypeSpec;
use hanse_schema::cause::quote;
use hanse_schema::kind::Subresource;
use hanse_schema::metadata;
use hanse_schema::value::text;
use serde_json::Value;

use crate::attributes::Operation;
use crate::write_rules::is_signing_request;
use hanse_api_authz::decision::{DENIED, Rights};
use hanse_api_authz::rule::{Action, RBAC, TENANCY};
use hanse_api_authz::{defaults, escalation};
use hanse_api_context::Context;
use hanse_api_export::maximum;
use hanse_api_http::request::Verb;
use hanse_api_http::status::ApiError;

/// Checks the additional permissions of a write.
///
/// # Errors
/// 403 naming the missing permission.
pub(crate) async fn check(context: &Context<'_>, operation: &Operation) -> Result<(), ApiError> {
    let Operation { object, old, .. } = operation;
    if context.kind.plural == "workspacetypes" && context.kind.group == TENANCY && !context.user.is_administrator() {
        Box::pin(for_exports(context, object, old)).await?;
    }
    // PUT and server-side apply create a missing object.
    let creates = old.is_null() && context.path.verb != Verb::Create;
    let (grants, signs) = (context.kind.group == RBAC, is_signing_request(context.kind));
    let is_concerned = (creates || grants || signs)
        && !object.is_null()
        && (context.claim.is_some() || !context.user.is_administrator());
    let Some(cluster) = context.cluster.filter(|_| is_concerned) else { return Ok(()) };
    let path = context.path;
    let create = Action {
        namespace: path.namespace.as_deref().unwrap_or_default(),
        ..Action::new("create", &path.group, &path.resource, path.name.as_deref().unwrap_or_default())
    };
    let name = metadata::name(object);
    let replaces =
        grants && old.is_null() && defaults::is_replaced_by(cluster.as_str(), create.resource, create.namespace, name);
    // A default role or binding exists without being stored, so storing one is an update. PUT and PATCH were already
    // authorized as updates.
    let may_replace = |may: &dyn Fn(&'static str) -> bool| {
        let is_allowed = !replaces || creates || ["update", "patch"].into_iter().any(may);
        if is_allowed { Ok(()) } else { Err(ApiError::AlreadyExists(context.subject(name))) }
    };
    // An accepted claim replaces RBAC, like kcp's warrant.
    if let Some(claim) = context.claim {
        may_replace(&|verb| claim.allows(verb))?;
        return if !creates || claim.allows("create") {
            Ok(())
        } else {
            Err(create.refused(&context.user.name, DENIED))
        };
    }
    if let Some(crd) = context.view.found().crd.as_ref().filter(|_| creates) {
        Box::pin(maximum::check(context.services, crd, context.user, cluster.as_str(), &create)).await?;
    }
    let decide = |rights: &Rights<'_>| {
        if creates {
            rights.expect(&create)?;
        }
        may_replace(&|verb| rights.grant(&Action { verb, name, ..create }))?;
        if grants {
            escalation::check(rights, &create, object, old)?;
        }
        if replaces && create.resource == "clusterroles" {
            // The default role may have an aggregation rule, and removing that needs more permissions.
            escalation::check(rights, &create, object, &defaults::object(name, []))?;
        }
        if signs { for_signer(rights, context, object, old) } else { Ok(()) }
    };
    Box::pin(context.services.policies.decide(cluster, context.user, decide)).await
}

/// Upstream's admission plugins CertificateApproval and CertificateSigning.
fn for_signer(rights: &Rights<'_>, context: &Context<'_>, object: &Value, old: &Value) -> Result<(), ApiError> {
    let verb = match context.subresource {
        Subresource::Approval => "approve",
        Subresource::Status if object["status"] != old["status"] => "sign",
        _ => return Ok(()),
    };
    let signer = text(&old["spec"]["signerName"]);
    let whole_domain = format!("{}/*", signer.split('/').next().unwrap_or_default());
    if [signer, &whole_domain].iter().any(|name| rights.grant(&Action::new(verb, &context.kind.group, "signers", name)))
    {
        return Ok(());
    }
    let why = format!("user not permitted to {verb} requests with signerName {}", quote(signer));
    Err(ApiError::forbidden(context.subject(metadata::name(old)), why))
}

/// A user who adds a default binding to a WorkspaceType needs `bind` on the export.
async fn for_exports(context: &Context<'_>, object: &Value, old: &Value) -> Result<(), ApiError> {
    let [new, old] = [object, old].map(|object| TypeSpec::of(object).default_bindings);
    for added in new.iter().filter(|reference| !old.contains(reference)) {
        let (path, export) = (&*added.path, &*added.name);
        let refused = || {
            let why =
                format!("unable to create or update WorkspaceType: no permission to bind to export {path}:{export}");
            ApiError::forbidden(context.subject(metadata::name(object)), why)
        };
        let cluster = if path.is_empty() { context.cluster.cloned() } else { context.home.read_local().resolve(path) };
        let (cluster, bind) = (cluster.ok_or_else(refused)?, Action::bind(export));
        let may = |rights: &Rights<'_>| if rights.grant(&bind) { Ok(()) } else { Err(refused()) };
        context.services.policies.decide_on(&cluster, context.user, &bind, may).await?;
    }
    Ok(())
}
