//! The load balancer of a region that `hansed up` runs with several daemons. It proxies TCP, so client certificates
//! work.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;

use hanse_api_http::limits::{ACCEPT_PAUSE, ConnectionLimits};
use hanse_base::id::RegionName;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use crate::config::Config;
use crate::setup::probe::Probe;

/// The balancer's port, as an offset from the API port of the region's first daemon.
pub(super) const PORT_OFFSET: u16 = 2;

/// Starts a balancer for each region whose URL names that port. They run until the set is dropped.
pub(super) async fn start(daemons: &[Config], probe: &Probe) -> io::Result<JoinSet<()>> {
    let mut balancers = JoinSet::new();
    let mut regions: BTreeMap<&RegionName, Vec<&Config>> = BTreeMap::new();
    for config in daemons {
        regions.entry(&config.region).or_default().push(config);
    }
    for region in regions.into_values() {
        let first = region[0];
        let address = SocketAddr::new(first.api.listen.ip(), first.api.listen.port().wrapping_add(PORT_OFFSET));
        if first.api.url == format!("https://{address}") {
            let listener = TcpListener::bind(address).await;
            let listener =
                listener.map_err(|error| io::Error::other(format!("{address} of region {}: {error}", first.region)))?;
            balancers.spawn(serve(listener, region.iter().map(|config| config.api.listen).collect(), probe.clone()));
        }
    }
    Ok(balancers)
}

async fn serve(listener: TcpListener, daemons: Vec<SocketAddr>, probe: Probe) {
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            Some(_) = connections.join_next() => {}
            accepted = listener.accept(), if connections.len() < ConnectionLimits::default().max => match accepted {
                Ok((client, _)) => drop(connections.spawn(pass(client, daemons.clone(), probe.clone()))),
                Err(_) => tokio::time::sleep(ACCEPT_PAUSE).await,
            },
        }
    }
}

/// Proxies a connection to the first ready daemon. During an election none is ready; then it takes the first that
/// responds.
async fn pass(mut client: TcpStream, daemons: Vec<SocketAddr>, probe: Probe) -> io::Result<()> {
    let choose = move || {
        let mut answering =
            daemons.into_iter().filter_map(|daemon| Some((daemon, probe.get(daemon, "/readyz", None).ok()?.0)));
        let first = answering.next()?;
        Some([first].into_iter().chain(answering).find(|(_, code)| *code == 200).unwrap_or(first).0)
    };
    let mut daemon =
        TcpStream::connect(tokio::task::spawn_blocking(choose).await?.ok_or(io::ErrorKind::NotFound)?).await?;
    client.set_nodelay(true).and(daemon.set_nodelay(true))?;
    tokio::io::copy_bidirectional(&mut client, &mut daemon).await.map(drop)
}
