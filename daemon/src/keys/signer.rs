//! Gives the controllers the key that signs the client certificates of workspaces.

use std::ops::Range;
use std::sync::Arc;

use hanse_api_authn::authenticate::Authenticator;
use hanse_api_authn::certificate::scoped;
use hanse_api_authn::token::Issuer;
use hanse_base::id::ClusterId;
use hanse_controllers::settings::Signer;

/// Returns `None` if the daemon has no service account key.
pub(crate) fn of(authenticator: &Authenticator) -> Option<Arc<dyn Signer>> {
    Some(Arc::new(ScopedSigner(Arc::clone(authenticator.issuer()?))))
}

#[derive(Debug)]
struct ScopedSigner(Arc<Issuer>);

impl Signer for ScopedSigner {
    fn sign(&self, cluster: &ClusterId, request: &[u8], valid_s: Range<u64>) -> Result<String, String> {
        scoped::issue(&self.0, cluster, request, valid_s)
    }
}
