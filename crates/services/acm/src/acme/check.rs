//! Barque's own check of challenges. It looks them up as a CA would, because CAs limit failed validations.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use barque_context::MasterContext;
use barque_outbound::{AddressPolicy, Client, Proxies};
use barque_routing::elb::{CertificateRequest, Challenge};
use futures::future::join_all;
use reqwest::header::HOST;
use reqwest::{Method, StatusCode};
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, TYPE};
use tokio::net::UdpSocket;
use tokio::time::{Instant, sleep, timeout};

use super::root_cause;
use crate::request::validation_record;

/// How long proxies and resolvers get to learn of a challenge. It exceeds the time for which negative answers are cached.
const PROPAGATION_TIMEOUT: Duration = Duration::from_secs(8);
const POLL_INTERVAL: Duration = Duration::from_millis(400);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(3);
const ADDRESSES_MAX: usize = 16;
const NO_ADDRESS: &str = "it has no A or AAAA record";
const RESPONSE_BYTES_MAX: usize = 4096;

/// The result of one lookup of a challenge, from best to worst.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Finding {
    Found,
    /// Some addresses have the challenge and the others do not respond, as while a host is down.
    Partial,
    /// The field says what was found instead.
    Missing(String),
}

/// No challenge of a name can be found. The field is a sentence with what was found instead.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(super) struct NotFound(String);

/// Waits until one of the challenges of `name` can be found, and returns it. The first one is preferred.
pub(super) async fn find<'a>(
    master: &MasterContext,
    request: &'a CertificateRequest,
    name: &str,
) -> Result<Option<&'a Challenge>, NotFound> {
    let challenges: Vec<&Challenge> = request.challenges.iter().filter(|it| it.name == name).collect();
    let deadline = Instant::now() + PROPAGATION_TIMEOUT;

    loop {
        sleep(POLL_INTERVAL).await;
        let lookups = challenges.iter().map(|challenge| look_up(master, request, challenge));
        let findings = join_all(lookups).await;
        let is_last = Instant::now() >= deadline;

        match findings.iter().zip(&challenges).min_by_key(|(finding, _)| *finding) {
            None => return Ok(None),
            Some((Finding::Found, challenge)) => return Ok(Some(challenge)),
            Some((Finding::Partial, challenge)) if is_last => return Ok(Some(challenge)),
            Some(_) if is_last => {
                let lacks_probe =
                    request.order_url.is_empty() && !name.starts_with("*.") && challenges.len() == 1;
                let unresolved = lacks_probe.then(|| Finding::Missing(NO_ADDRESS.to_owned()));
                return Err(NotFound(describe(name, unresolved.into_iter().chain(findings).collect())));
            }
            Some(_) => {}
        }
    }
}

fn describe(name: &str, findings: Vec<Finding>) -> String {
    let texts =
        findings.into_iter().filter_map(|it| if let Finding::Missing(text) = it { Some(text) } else { None });
    format!("{name} does not lead to this installation: {}.", texts.collect::<Vec<_>>().join("; and "))
}

async fn look_up(master: &MasterContext, request: &CertificateRequest, challenge: &Challenge) -> Finding {
    match challenge.path() {
        Some(path) => over_http(&master.local::<AddressPolicy>(), challenge, &path).await,
        None => over_dns(&validation_record(request, &challenge.name).0, challenge).await,
    }
}

/// Returns the addresses of a name, with port 80.
pub(super) async fn resolve(name: &str) -> Vec<SocketAddr> {
    // The final dot keeps the host's search domains out of the lookup.
    let resolved = timeout(REQUEST_TIMEOUT, tokio::net::lookup_host(format!("{name}.:80"))).await;
    resolved.into_iter().flatten().flatten().take(ADDRESSES_MAX).collect()
}

/// Requests the challenge from every address of its name, because the CA may choose any.
async fn over_http(policy: &AddressPolicy, challenge: &Challenge, path: &str) -> Finding {
    let addresses = resolve(&challenge.name).await;
    if addresses.is_empty() {
        return Finding::Missing(NO_ADDRESS.to_owned());
    }
    let responses =
        join_all(addresses.iter().map(|address| get(policy, *address, &challenge.name, path))).await;

    let mut silent = Vec::new();
    for (address, response) in addresses.iter().map(SocketAddr::ip).zip(responses) {
        match response {
            Ok((_, body)) if body == challenge.value.as_bytes() => {}
            Ok((status, _)) => {
                return Finding::Missing(format!(
                    "it resolves to {address}, whose port 80 responded with {status} and without the challenge"
                ));
            }
            Err(error) => {
                silent.push(format!("{address}, whose port 80 cannot be reached ({})", root_cause(&*error)))
            }
        }
    }

    match silent.len() {
        0 => Finding::Found,
        count if count < addresses.len() => Finding::Partial,
        _ => Finding::Missing(format!("it resolves to {}", silent.join(", and to "))),
    }
}

async fn get(
    policy: &AddressPolicy,
    address: SocketAddr,
    name: &str,
    path: &str,
) -> Result<(StatusCode, Vec<u8>), Box<dyn std::error::Error + Send + Sync>> {
    let client = Client::new(policy.clone(), &Proxies::default(), |builder| {
        builder.tls_certs_only([]).timeout(REQUEST_TIMEOUT)
    })?;
    let request = client.request(Method::GET, format!("http://{address}{path}").parse()?).await?;
    let response = request.header(HOST, name).send().await?;

    // A body that is too large is not the challenge.
    Ok((response.status(), barque_outbound::read(response, RESPONSE_BYTES_MAX).await.unwrap_or_default()))
}

/// Asks the host's resolvers for the TXT records at `owner`, to which they follow its CNAME record.
async fn over_dns(owner: &str, challenge: &Challenge) -> Finding {
    let target = &challenge.record_name;
    if query(owner, TYPE::TXT).await.contains(&challenge.value) {
        return Finding::Found;
    }

    Finding::Missing(match query(owner, TYPE::CNAME).await.first() {
        Some(found) if found.eq_ignore_ascii_case(target) => format!(
            "{owner} is an alias of {target}, but that name's domain is not delegated to the agents' DNS servers"
        ),
        Some(found) => format!("{owner} is an alias of {found} instead of {target}"),
        None => format!("there is no record {owner} CNAME {target}"),
    })
}

/// Returns the texts or the targets in the first response of the resolvers in `/etc/resolv.conf`.
async fn query(name: &str, kind: TYPE) -> Vec<String> {
    let settings = tokio::fs::read_to_string("/etc/resolv.conf").await.unwrap_or_default();
    let parse = |line: &str| line.strip_prefix("nameserver")?.split_whitespace().next()?.parse().ok();
    let mut resolvers: Vec<IpAddr> = settings.lines().filter_map(parse).collect();
    if resolvers.is_empty() {
        resolvers.push(Ipv4Addr::LOCALHOST.into());
    }

    for resolver in resolvers {
        if let Ok(Some(answers)) = timeout(REQUEST_TIMEOUT, ask(resolver, name, kind)).await {
            return answers;
        }
    }
    Vec::new()
}

async fn ask(resolver: IpAddr, name: &str, kind: TYPE) -> Option<Vec<String>> {
    let mut query = Packet::new_query(rand::random());
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    query.questions.push(Question::new(Name::new_unchecked(name), kind.into(), CLASS::IN.into(), false));
    // The answer for a name and its wildcard can exceed the 512 bytes of plain DNS.
    *query.opt_mut() =
        Some(simple_dns::rdata::OPT { opt_codes: Vec::new(), udp_packet_size: 1232, version: 0 });

    let socket = UdpSocket::bind(if resolver.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).await.ok()?;
    socket.connect((resolver, 53)).await.ok()?;
    socket.send(&query.build_bytes_vec().ok()?).await.ok()?;

    let mut buffer = vec![0; RESPONSE_BYTES_MAX];
    let length = socket.recv(&mut buffer).await.ok()?;
    let response = Packet::parse(&buffer[..length]).ok().filter(|response| response.id() == query.id())?;

    let answers = response.answers.into_iter().filter_map(|answer| {
        if let RData::CNAME(target) = &answer.rdata {
            return Some(target.0.to_string());
        }
        if let RData::TXT(text) = answer.rdata { text.try_into().ok() } else { None }
    });
    Some(answers.collect())
}
