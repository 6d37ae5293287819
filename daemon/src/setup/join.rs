//! `hansed join` and `hansed authority`: the client side of joining a federation.
//!
//! The key is generated first and kept, so that a retry after a crash or a lost response is recognized as the same
//! joiner. The remaining files are written once the response has arrived, the configuration last: a daemon without one
//! has not joined.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::Args;
use hanse_api_authn::token_file;
use hanse_base::id::{DaemonId, RegionName, is_segment};
use hanse_sync::join::{JoinError, Target, call, root};
use hanse_usage::{INSTALLED, quoted};
use rcgen::{CertificateParams, KeyPair};

use crate::config::{CERTIFICATE_LIFE, Config, group_of};
use crate::keys::authority::{RegionAuthority, Root};
use crate::keys::pki::{PUBLIC, PkiError, SECRET, exists, make_signing_key, read_file, write_file};
use crate::members::join::{self, JoinDetails, JoinGrant, JoinRefusal};
use crate::members::join_token::Invitation;
use crate::replica::lineage;
use crate::setup::config_text::{self, Membership};
use crate::setup::machine::{Machine, MachineArgs};
use crate::setup::up::parse_region;

/// Flags of `hansed join`.
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct JoinArgs {
    /// The token of `hanse token create`
    #[arg(long, value_name = "TOKEN", env = "HANSE_TOKEN", hide_env_values = true)]
    token: String,
    /// For the first daemon of a new region: the region's authority, as `hansed authority` has written it
    #[arg(long, value_name = "FILE")]
    authority: Option<PathBuf>,
    /// For a new region: keep the federation's key of service accounts and its tokens in clear, as regions of earlier versions need it
    #[arg(long, requires = "authority")]
    share_credentials: bool,
    #[command(flatten)]
    machine: MachineArgs,
}

/// Flags of `hansed authority`.
#[derive(Debug, Args)]
#[command(after_help = AUTHORITY_EXAMPLES)]
pub(crate) struct AuthorityArgs {
    /// The directory with the federation's root.crt and root.key: the root's key is needed for nothing else, and stays offline
    #[arg(long, value_name = "DIR", default_value = "/etc/hanse/admin")]
    root_dir: PathBuf,
    /// The federation, as `federation` in a hansed.toml [default: that of the installed daemon]
    #[arg(long)]
    federation: Option<String>,
    /// The region
    #[arg(long, value_parser = parse_region)]
    region: RegionName,
    /// Where certificate and key go, mode 0600
    #[arg(long, value_name = "FILE")]
    out: PathBuf,
}

const EXAMPLES: &str = "Examples:
  hansed join --token TOKEN --address eu-2.example.net
  hansed join --token TOKEN --address us-1.example.net --authority us.pem
  hansed join --token TOKEN --address us-1.example.net:7443 --site us --instance world

After an interruption, type the same command again.";

const AUTHORITY_EXAMPLES: &str = "Example:
  hansed authority --region us --out us.pem";

/// Issues the authority of a new region.
///
/// # Errors
/// The root is missing or unusable, the federation is unknown, or the output file exists or cannot be written. The
/// message says what to do.
pub(crate) fn authority(args: &AuthorityArgs) -> anyhow::Result<()> {
    let (certificate, key) = (args.root_dir.join("root.crt"), args.root_dir.join("root.key"));
    for path in [&certificate, &key] {
        anyhow::ensure!(
            exists(path)?,
            "{} is not there: give the directory with the federation's root",
            path.display()
        );
    }
    let out = std::path::absolute(&args.out)?;
    anyhow::ensure!(!exists(&out)?, "{} exists already: give another --out", args.out.display());
    let federation = args.federation.clone().or_else(|| Some(Config::load(Path::new(INSTALLED)).ok()?.federation));
    let federation =
        federation.filter(|id| is_segment(id)).context("give --federation, as it stands in a hansed.toml")?;
    let root = Root::load_or_make(&args.root_dir)?;
    let (certificate, key) = root.found(&federation, &args.region)?;
    write_file(&out, format!("{certificate}{key}").as_bytes(), SECRET)?;
    writeln!(io::stderr(), "authority of region {} written to {}", args.region, args.out.display())?;
    Ok(())
}

/// Joins a federation with a token, and writes the daemon's files.
///
/// # Errors
/// The token or the flags are invalid, no daemon accepts the request, a file cannot be written, or the service does not
/// start. The message says what to do.
pub(crate) async fn join(args: JoinArgs) -> anyhow::Result<()> {
    let invitation = Invitation::decode(&args.token)?;
    let region = invitation.new_region.as_ref().unwrap_or(&invitation.region);
    let machine = args.machine.clone().machine(|address| format!("{region}-{address}").replace(['.', ':'], "-"))?;
    let founds = invitation.new_region.is_some();
    anyhow::ensure!(
        founds == args.authority.is_some(),
        "{}",
        if founds {
            "this token founds a region, which needs its authority: make one with `hansed authority`, and give it with --authority"
        } else {
            "this token joins a region that has an authority already: leave --authority out"
        }
    );
    let (directory, config_path) = (machine.keys(), quoted(&machine.config));
    anyhow::ensure!(
        !machine.config.exists(),
        "{} has joined already: run it with hansed run --config {config_path}; if it was removed since, move its files away, and join anew",
        directory.display()
    );
    // Check first, so that the token is not spent on a daemon that could not start.
    machine.prepare()?;
    let key = own_key(&directory.join("peer.key"))?;
    let ask = JoinDetails {
        token: invitation.id.clone(),
        secret: invitation.secret,
        request: CertificateParams::new(Vec::<String>::new())?.serialize_request(&key)?.der().to_vec(),
        name: machine.name.clone(),
        peers: machine.peers.socket,
        api: machine.api.clone(),
    };
    let target = Target {
        federation: invitation.federation.clone(),
        region: Some(RegionName::new(&invitation.region)?),
        root_sha256: invitation.root_sha256,
    };
    check_founder(&args, &machine, &invitation, &target).await?;
    let asked = async |request| {
        let response = call(&invitation.addresses, &target, request).await;
        anyhow::Ok(join::decode_response(&response.map_err(|error| nobody(&error, &invitation))?)?)
    };
    let mut admission = asked(ask.encode()).await?;
    if admission.as_ref().is_err_and(|why| *why == JoinRefusal.to_string()) {
        // The responding daemon runs the first release.
        admission = asked(ask.encode_first()).await?;
    }
    let admission =
        admission.map_err(|why| anyhow::anyhow!("region {} does not let this daemon in: {why}", invitation.region))?;
    settle(&args, &machine, &invitation.federation, &admission)?;
    writeln!(io::stderr(), "{} has joined region {region} of federation {}", machine.name, invitation.federation)?;
    let next = machine.start()?.unwrap_or_else(|| format!("{} members", machine.hanse()));
    writeln!(io::stderr(), "next: {next}")?;
    Ok(())
}

fn nobody(error: &JoinError, invitation: &Invitation) -> anyhow::Error {
    anyhow::anyhow!(
        "nobody lets this daemon in: {error}: look whether a daemon of {} runs, then try again",
        invitation.region
    )
}

/// Checks that other regions will trust, and clients can reach, the first daemon of a new region. Runs before the join
/// request, which spends the token and permanently takes the region's name.
async fn check_founder(
    args: &JoinArgs,
    machine: &Machine,
    invitation: &Invitation,
    target: &Target,
) -> anyhow::Result<()> {
    let (Some(region), Some(file)) = (&invitation.new_region, &args.authority) else { return Ok(()) };
    machine.founding_url()?;
    let authority = place_authority(file, machine.keys(), &invitation.federation, &RegionName::new(region)?)?;
    let mut shown = Err(JoinError::NoAddress);
    for address in &invitation.addresses {
        shown = root(*address, target).await;
        if shown.is_ok() {
            break;
        }
    }
    let shown = shown.map_err(|error| nobody(&error, invitation))?;
    anyhow::ensure!(
        authority.is_below(&shown),
        "{} was made with another root than this federation's: make it anew with `hansed authority`, where the federation's \
         root.key is",
        file.display()
    );
    Ok(())
}

/// Splits a region's authority into a certificate file and a key file in the directory.
fn place_authority(
    file: &Path,
    directory: &Path,
    federation: &str,
    region: &RegionName,
) -> anyhow::Result<RegionAuthority> {
    let wrong = |why: String| {
        anyhow::anyhow!(
            "{} is not the authority of region {region}: {why}: give what `hansed authority --federation {federation} --region \
             {region}` has written",
            file.display()
        )
    };
    let text = fs::read_to_string(file).map_err(|error| wrong(error.to_string()))?;
    let at = text.find("-----BEGIN PRIVATE KEY-----").or_else(|| text.find("-----BEGIN EC PRIVATE KEY-----"));
    let at = at.ok_or_else(|| wrong("it holds no key".to_owned()))?;
    let (certificate, key) = (directory.join("region.crt"), directory.join("region.key"));
    write_file(&certificate, &text.as_bytes()[..at], PUBLIC)?;
    write_file(&key, &text.as_bytes()[at..], SECRET)?;
    RegionAuthority::load(&certificate, &key, federation, region).map_err(|error| match error {
        PkiError::Damaged { why, .. } => wrong(why),
        other => other.into(),
    })
}

/// The joining daemon's key: generated once, and kept.
fn own_key(path: &Path) -> anyhow::Result<KeyPair> {
    if !exists(path)? {
        write_file(path, KeyPair::generate()?.serialize_pem().as_bytes(), SECRET)?;
    }
    Ok(KeyPair::from_pem(&read_file(path)?)?)
}

/// Writes all files of the joined daemon, the configuration last.
fn settle(args: &JoinArgs, machine: &Machine, federation: &str, admission: &JoinGrant) -> anyhow::Result<()> {
    let directory = machine.keys();
    let renewable = |name: &str, text: &str| write_file(&machine.state.join(name), text.as_bytes(), PUBLIC);
    let secret = |name: &str, text: &str| write_file(&directory.join(name), text.as_bytes(), SECRET);
    let public = |name: &str, text: &str| write_file(&directory.join(name), text.as_bytes(), PUBLIC);
    public("root.crt", &admission.root)?;
    public("client-ca.crt", &admission.client_ca)?;
    // A new region keeps no secret that another region would accept.
    let is_apart = admission.keys.is_none() && !args.share_credentials;
    let tokens = if is_apart { token_file::hashed(admission.tokens.as_bytes())? } else { admission.tokens.clone() };
    secret("tokens.csv", &tokens)?;
    match &admission.service_account_key {
        Some(_) if is_apart => make_signing_key(&directory.join("service-account.key"))?,
        Some(key) => secret("service-account.key", key)?,
        None => {}
    }
    let url = match (&admission.keys, &args.authority) {
        (Some(keys), _) => {
            secret("api.key", &keys.serving.1)?;
            renewable("api.crt", &keys.serving.0)?;
            renewable("peer.crt", &keys.chain)?;
            if let Some((certificate, key)) = &keys.authority {
                secret("region.key", key)?;
                public("region.crt", certificate)?;
            }
            keys.api_ca.iter().try_for_each(|ca| public("api-ca.crt", ca))?;
            if keys.lineage != group_of(&admission.region) {
                let data = machine.state.join("data");
                fs::DirBuilder::new().recursive(true).mode(0o700).create(&data)?;
                lineage::write(&data, &keys.lineage)?;
            }
            &keys.url
        }
        (None, Some(authority)) => {
            let signer = place_authority(authority, directory, federation, &admission.region)?;
            let own_key = read_file(&directory.join("peer.key"))?;
            let chain = signer.sign_key(&own_key, DaemonId(admission.daemon), CERTIFICATE_LIFE)?;
            renewable("peer.crt", &chain)?;
            // The new region's authority signs the API's certificate, too.
            public("api-ca.crt", &admission.root)?;
            &machine.api
        }
        (None, None) => anyhow::bail!("the answer holds no certificate: ask a daemon of the same version"),
    };
    let membership = Membership {
        federation,
        region: &admission.region,
        founder: &admission.founder,
        daemon: admission.daemon,
        joined: admission.keys.is_some(),
        url: machine.url.as_ref().unwrap_or(url),
        issuer: &admission.service_account_issuer,
        users_outlast_copy: admission.users_outlast_copy,
        others: &admission.members,
    };
    config_text::write(machine, &membership).map(drop)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use hanse_base::id::RegionName;

    use super::place_authority;
    use crate::keys::authority::Root;

    #[test]
    fn only_the_authority_of_the_region_is_taken() {
        let directory = tempfile::tempdir().unwrap();
        let at = directory.path();
        let (ap, file) = (RegionName::new("ap").unwrap(), at.join("ap.pem"));
        let (certificate, key) = Root::load_or_make(at).unwrap().found("fed", &ap).unwrap();
        let refusal = |text: &str, federation: &str, region: &str| {
            fs::write(&file, text).unwrap();
            let placed = place_authority(&file, at, federation, &RegionName::new(region).unwrap());
            placed.err().map(|error| error.to_string()).unwrap_or_default()
        };
        let whole = format!("{certificate}{key}");
        assert_eq!(refusal(&whole, "fed", "ap"), "");
        let cases = [
            (&whole, "fed", "us", "it is not the authority spiffe://"),
            (&whole, "other", "ap", "it is not the authority spiffe://"),
            (&certificate, "fed", "ap", "it holds no key"),
            (&key, "fed", "ap", "ap.pem is not the authority of region ap"),
        ];
        for (text, federation, region, words) in cases {
            let refusal = refusal(text, federation, region);
            assert!(refusal.contains(words) && refusal.contains("hansed authority"), "{refusal}");
        }
    }
}
