//! Opens a connection whose caller speaks HTTP/1.1 itself, for responses that have no end. The rules for addresses and
//! certificates hold. The caller limits the number of its connections.

use std::sync::Arc;
use std::time::Duration;

use rustls::ClientConfig;
use socket2::{SockRef, TcpKeepalive};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use crate::connect::{resolve, tcp, tls_stream};
use crate::endpoint::Endpoint;
use crate::{Fault, HttpsEgress};

/// An open connection.
pub type Stream = TlsStream<TcpStream>;

/// For the name, TCP and TLS together.
const OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// A silent connection ends after four times this.
const KEEPALIVE: Duration = Duration::from_secs(10);

pub(crate) async fn open(egress: &HttpsEgress, endpoint: &Endpoint) -> Result<Stream, Fault> {
    let opened = async {
        let mut tls = ClientConfig::clone(&*egress.tls(endpoint.trust()).await?);
        tls.alpn_protocols = vec![b"http/1.1".to_vec()];
        let stream = tcp(&resolve(endpoint, &egress.resolutions).await?, &egress.rules).await?;
        let keepalive = TcpKeepalive::new().with_time(KEEPALIVE).with_interval(KEEPALIVE).with_retries(3);
        SockRef::from(&stream).set_tcp_keepalive(&keepalive).map_err(|error| Fault::Broken(error.to_string()))?;
        tls_stream(endpoint, Arc::new(tls), stream).await
    };
    tokio::time::timeout(OPEN_TIMEOUT, opened).await.unwrap_or(Err(Fault::TimedOut))
}
