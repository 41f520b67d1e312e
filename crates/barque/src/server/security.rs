//! Whether this master speaks TLS, as whom, and with what in its files now.

use super::ServerConfig;
use crate::authority;
use crate::error::Error;
use barque_identity::{Acceptor, Authority, Clients, Security, ServerCertificate, is_loopback};
use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// How often the files are looked at.
const LOOK: Duration = Duration::from_secs(2);

/// How a master listens and connects, and what it issues certificates with.
pub(crate) fn of(config: &ServerConfig) -> Result<(Security, Option<Arc<Authority>>), Error> {
    let addresses = [&config.raft_addr, &config.control_addr, &config.aws_addr];
    let Some(file) = &config.authority else {
        let bound = config.bound_addresses();
        return match addresses.into_iter().chain(&bound).find(|address| !is_loopback(address)) {
            None => Ok((Security::plain(), None)),
            Some(address) => Err(format!(
                "{address} is reached from other machines, and without an authority nothing is encrypted and nobody is asked \
                 who he is: make one with `barque authority create FILE`, and set `authority` to it on all masters"
            )
            .into()),
        };
    };
    let authority = Arc::new(authority::read(file)?);
    let host =
        |address: &String| address.rsplit_once(':').map(|(host, _)| host.trim_matches(['[', ']']).to_owned());
    let mut hosts: Vec<String> = addresses.into_iter().filter_map(host).collect();
    hosts.sort_unstable();
    hosts.dedup();
    Ok((Security::of_master(Arc::clone(&authority), &config.name, hosts)?, Some(authority)))
}

/// What AWS clients are shown, if it is not a certificate of the installation's authority.
pub(crate) fn aws_certificate(config: &ServerConfig) -> Result<Option<Arc<ServerCertificate>>, Error> {
    match (&config.aws_certificate, &config.aws_certificate_key) {
        (None, None) => Ok(None),
        (None, Some(_)) => {
            Err("aws_certificate_key is there, and its certificate is not: set aws_certificate, too".into())
        }
        (Some(certificate), key) => {
            Ok(Some(Arc::new(ServerCertificate::read(certificate, key.as_ref().unwrap_or(certificate))?)))
        }
    }
}

/// What accepts AWS clients.
pub(super) fn aws_acceptor(
    security: &Security,
    certificate: Option<&Arc<ServerCertificate>>,
) -> Result<Acceptor, Error> {
    Ok(match certificate {
        Some(certificate) => Acceptor::showing(Arc::clone(certificate))?,
        None => security.acceptor(Clients::Web)?,
    })
}

/// Goes on with what the files say now, for as long as it is polled. What cannot be used changes nothing.
pub(super) async fn follow_files(
    config: &ServerConfig,
    security: &Security,
    certificate: Option<&ServerCertificate>,
) -> Infallible {
    let (mut of_authority, mut of_certificate) = (Trouble::default(), Trouble::default());
    loop {
        if let Some(file) = &config.authority {
            let read = authority::read(file).and_then(|new| Ok(security.replace_authority(new)?));
            of_authority.tell(file, read);
        }
        if let (Some(file), Some(certificate)) = (&config.aws_certificate, certificate) {
            of_certificate.tell(file, reread(certificate));
        }
        tokio::time::sleep(LOOK).await;
    }
}

fn reread(certificate: &ServerCertificate) -> Result<bool, Error> {
    let is_new = certificate.reread()?;
    if certificate.expires_at()? <= SystemTime::now() {
        return Err("it has expired, and AWS clients refuse it: renew it".into());
    }
    Ok(is_new)
}

/// What is wrong with a file, said once.
#[derive(Default)]
struct Trouble(Option<String>);

impl Trouble {
    fn tell(&mut self, file: &Path, read: Result<bool, Error>) {
        let file = file.display();
        match read {
            Ok(is_new) => {
                self.0 = None;
                if is_new {
                    tracing::info!(%file, "read again: it has changed");
                }
            }
            Err(error) => {
                let why = error.to_string();
                if self.0.as_ref() != Some(&why) {
                    tracing::error!(%file, why, "this file is no good; what it said before still counts");
                    self.0 = Some(why);
                }
            }
        }
    }
}
