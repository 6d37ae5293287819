//! Whether a request may be made.

use http::HeaderMap;

use crate::auth::user::User;
use crate::context::services::Services;
use crate::federation::Proof;
use crate::http::request::RequestKind;
use crate::http::status::Failure;
use crate::route::expect_cluster;
use crate::route::inquiry::Inquiry;
use crate::workspace::is_question;

/// Authorizes the request.
///
/// # Errors
/// 403; 404 for a page below a logical cluster that does not exist.
pub(crate) async fn authorize(services: &Services, inquiry: &mut Inquiry<'_>) -> Result<(), Failure> {
    refuse_impersonation(&inquiry.headers, &inquiry.user)?;
    // An operator who restores a workspace has no credentials of the API. His daemon asks, and a question stores nothing.
    let asks = matches!(&inquiry.request.kind, RequestKind::Resource(path) if is_question(path));
    if asks && inquiry.carried && inquiry.proof == Proof::Anonymous {
        inquiry.user = User::restorer().into();
        return Ok(());
    }
    crate::auth::authorize::authorize(&inquiry.user, &inquiry.request, &inquiry.method)?;
    if !matches!(inquiry.request.kind, RequestKind::Resource(_)) {
        expect_cluster(services, inquiry).await?;
    }
    Ok(())
}

/// Impersonation is not served yet; passing over it would let the request run with the sender's own rights.
fn refuse_impersonation(headers: &HeaderMap, user: &User) -> Result<(), Failure> {
    if headers.keys().any(|name| name.as_str().starts_with("impersonate-")) {
        let who = hanse_schema::cause::quote(&user.name);
        return Err(Failure::forbidden(
            crate::http::status::Subject::new("", "users", ""),
            format!("User {who} cannot impersonate resource \"users\" in API group \"\" at the cluster scope"),
        ));
    }
    Ok(())
}
