//! Counts and logs requests.

use crate::access_log::CompletedRequest;
use crate::api::Api;
use hanse_api_authn::certificate::ClientCertificate;
use hanse_api_egress::waits;
use hanse_api_http::body::Response;

impl Api {
    /// Counts and logs a completed request. Returns the response, whose stream may go on being counted.
    pub(super) fn note(&self, answered: &CompletedRequest<'_>, response: Response) -> Response {
        let metrics = &self.services.metrics;
        metrics.answered(answered.origin, answered.info.counted, answered.code, answered.took);
        if !answered.log(&self.line_limit, self.services.clock.monotonic()) {
            metrics.lines_held_back.count();
        }
        // kube-apiserver counts only what reaches a handler.
        match answered.info.labels.filter(|_| !matches!(answered.code, 401 | 405)) {
            Some(labels) => metrics.apiserver.answered(labels, response, answered.took, waits::total()),
            None => response,
        }
    }

    pub(super) fn note_certificate(&self, certificate: Option<&ClientCertificate>) {
        if let Some(end_s) = certificate.and_then(ClientCertificate::end_s) {
            self.services
                .metrics
                .apiserver
                .certificate_used(end_s.saturating_sub(self.services.clock.wall_ms() / 1_000));
        }
    }
}
