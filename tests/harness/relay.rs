//! A balancer of TCP connections that a test can cut.

use anyhow::Result;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// Leads each connection to the next target.
pub struct Relay {
    /// The URL at which it listens.
    pub url: String,
    /// Connections that are open while this is true pass nothing ever after, and are not closed.
    pub cut: watch::Sender<bool>,
    _task: JoinSet<()>,
}

impl Relay {
    /// Listens on a free port.
    ///
    /// # Errors
    /// There is none.
    pub async fn to(targets: Vec<String>) -> Result<Self> {
        let (listener, (cut, is_cut)) = (TcpListener::bind("127.0.0.1:0").await?, watch::channel(false));
        let url = format!("https://{}", listener.local_addr()?);
        let serve = async move {
            let mut connections = JoinSet::new();
            for target in targets.into_iter().cycle() {
                let Ok((client, _)) = listener.accept().await else { return };
                connections.spawn(pass(client, target, is_cut.clone()));
            }
        };
        Ok(Self { url, cut, _task: JoinSet::from_iter([serve]) })
    }
}

async fn pass(mut client: TcpStream, target: String, mut is_cut: watch::Receiver<bool>) -> Result<()> {
    let mut server = TcpStream::connect(target).await?;
    client.set_nodelay(true).and(server.set_nodelay(true))?;
    tokio::select! {
        biased;
        _ = is_cut.wait_for(|is_cut| *is_cut) => {}
        _ = tokio::io::copy_bidirectional(&mut client, &mut server) => return Ok(()),
    }
    std::future::pending().await
}
