//! What a master needs: its ports, a fast disk with room, keys that last, and the other masters.

use super::finding::Finding;
use super::host::Host;
use super::{disk, file, peer, port};
use crate::authority;
use crate::server::{MachinesConfig, ServerConfig, TimingName, aws_certificate, security_of};
use barque_consensus::Timing;
use barque_gateway::StaticKey;
use barque_replica::free_bytes_min;
use std::path::Path;
use std::time::Duration;

/// Another root takes some days to take its place, and people have to begin that.
const AUTHORITY_ENDS_SOON: Duration = Duration::from_secs(90 * 24 * 60 * 60);
/// Those who renew certificates by themselves do it earlier.
const AWS_CERTIFICATE_ENDS_SOON: Duration = Duration::from_secs(14 * 24 * 60 * 60);

/// Examines this machine as a master.
pub(super) async fn examine(host: &Host, path: &Path, config: &ServerConfig) -> Vec<Finding> {
    let mut findings = vec![configuration(path, config)];
    findings.extend(file::secrecy("configuration", path));
    let settings = ["raft_addr", "control_addr", "aws_addr"];
    let ports = settings.into_iter().zip(config.bound_addresses());
    findings.extend(ports.map(|(key, address)| port::tcp(host, key, &address, "server")));
    let timing = Timing::from(config.timing);
    let percent = u64::from(config.disk_free_percent_min);
    findings.push(disk::room(&config.data_dir, |total_bytes| free_bytes_min(total_bytes, percent)));
    findings.push(disk::speed(&config.data_dir, timing.heartbeat()));
    findings.push(host.time_keeper());
    findings.extend(config.aws_certificate.iter().flat_map(|file| shown_to_aws(file, config)));
    match security_of(config) {
        Err(_)
            if config.join_token.is_some()
                && config.authority.as_ref().is_some_and(|file| !file.exists()) =>
        {
            let found = "not here yet: this master gets it for its join token when it starts";
            findings.push(Finding::ok("authority", found));
        }
        Err(error) => {
            let advice = "the same file belongs on all masters, readable by the user of barque-server".into();
            findings.push(Finding::failure("authority", error.to_string(), advice));
        }
        Ok((security, _)) => {
            findings.extend(config.authority.iter().flat_map(|file| keys(file)));
            let others = config.masters.iter().filter(|master| master.name != config.name);
            let others: Vec<&str> = others.map(|master| master.control_addr.as_str()).collect();
            // This master makes the majority with them.
            let (found, answers) =
                peer::examine(&others, &security, "masters", config.masters.len() / 2).await;
            findings.extend(found);
            findings.extend(distance(config.timing, answers.iter().map(|answer| answer.took).max()));
        }
    }
    findings
}

fn configuration(path: &Path, config: &ServerConfig) -> Finding {
    let about = "configuration";
    let name = path.display();
    let wrong = |why: String, advice: &str| Finding::failure(about, format!("{name}: {why}"), advice.into());
    let advice = "set access_key_id, and secret_access_key to what `openssl rand -base64 30` prints, the same on all masters";
    match (&config.access_key_id, &config.secret_access_key) {
        (Some(id), Some(secret)) => {
            if let Err(error) = StaticKey::new(id, secret, &config.account) {
                return wrong(error.to_string(), advice);
            }
        }
        // With an authority, the first administrator's key is made.
        (None, None) if config.authority.is_some() => {}
        _ => return wrong("no key for clients of AWS".into(), advice),
    }
    if let Some(Err(why)) = config.machines.as_ref().map(MachinesConfig::driver) {
        return wrong(why.to_string(), "correct [machines]");
    }
    if config.masters.is_empty() {
        return Finding::ok(about, format!("{name}: master {}, which joins later", config.name));
    }
    if !config.masters.contains(&config.master()) {
        let why = format!("none of [[masters]] is {} with the addresses above", config.name);
        return wrong(why, "make the entry of this master in [[masters]] say what the first keys say");
    }
    if config.masters.len().is_multiple_of(2) {
        let found =
            format!("{name}: {} masters survive no more failures than one less", config.masters.len());
        return Finding::warning(about, found, "have 1, 3, 5 or 7 of them".into());
    }
    Finding::ok(about, format!("{name}: master {} of {}", config.name, config.masters.len()))
}

/// The authority's file and how long it is good.
fn keys(path: &Path) -> Vec<Finding> {
    let about = "authority";
    let advice = "let another root take its place in time, with `barque authority rotate`; once it has expired, make a new authority \
                  with `barque authority create`, and join all machines again";
    let expires_at = authority::read(path).and_then(|authority| Ok(authority.expires_at()?));
    let expiry = match expires_at {
        Ok(at) => file::expiry(about, &path.display().to_string(), at, AUTHORITY_ENDS_SOON, advice),
        Err(error) => Finding::failure(about, error.to_string(), advice.into()),
    };
    std::iter::once(expiry).chain(file::secrecy(about, path)).collect()
}

/// The certificate that AWS clients see, and how long it is good.
fn shown_to_aws(path: &Path, config: &ServerConfig) -> Vec<Finding> {
    let about = "certificate";
    let advice = "renew it where it comes from; this master reads the file again by itself";
    let expires_at = aws_certificate(config).and_then(|shown| {
        let shown = shown.ok_or("no certificate for AWS clients is configured")?;
        Ok(shown.expires_at()?)
    });
    let expiry = match expires_at {
        Ok(at) => file::expiry(about, &path.display().to_string(), at, AWS_CERTIFICATE_ENDS_SOON, advice),
        Err(error) => Finding::failure(about, error.to_string(), "correct aws_certificate".into()),
    };
    let key = config.aws_certificate_key.as_deref().unwrap_or(path);
    std::iter::once(expiry).chain(file::secrecy(about, key)).collect()
}

/// A complaint about masters that are too far apart for how fast they should notice a dead leader.
fn distance(timing: TimingName, farthest: Option<Duration>) -> Option<Finding> {
    let farthest = farthest?;
    (farthest > Timing::from(timing).round_trip_max()).then(|| {
        let found = format!("a master answers only after {} ms", farthest.as_millis());
        let advice = if farthest <= Timing::Regional.round_trip_max() {
            "set timing = \"regional\" on all masters"
        } else if farthest <= Timing::Wan.round_trip_max() {
            "set timing = \"wan\" on all masters"
        } else {
            "move the masters closer together: no timing supports this round trip"
        };
        Finding::warning("distance", found, advice.into())
    })
}

#[cfg(test)]
mod tests {
    use super::super::finding::Verdict;
    use super::*;

    fn example() -> ServerConfig {
        crate::config::read(concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/server.toml").as_ref())
            .unwrap()
    }

    /// What is said of the example's configuration after a change to it.
    fn check(change: impl FnOnce(&mut ServerConfig)) -> (Verdict, String) {
        let (access_key_id, secret_access_key) = (Some("A".repeat(20)), Some("s".repeat(40)));
        let mut config = ServerConfig { access_key_id, secret_access_key, ..example() };
        change(&mut config);
        let found = configuration(Path::new("f"), &config);
        (found.verdict, found.found)
    }

    #[test]
    fn what_is_wrong_with_a_configuration_is_named() {
        assert_eq!(check(|_| {}), (Verdict::Ok, "f: master master-1 of 3".into()));
        assert_eq!(check(|config| config.secret_access_key = Some("short".into())).0, Verdict::Failure);
        assert_eq!(check(|config| drop(config.masters.pop())).0, Verdict::Warning);
        let (verdict, found) = check(|config| config.control_addr = "10.0.9.9:7010".into());
        assert!(verdict == Verdict::Failure && found.contains("none of [[masters]] is master-1"), "{found}");
    }

    #[test]
    fn masters_far_apart_want_another_timing() {
        let ms = Duration::from_millis;
        assert_eq!(distance(TimingName::Lan, None), None);
        assert_eq!(distance(TimingName::default(), Some(ms(150))), None);
        assert!(distance(TimingName::Lan, Some(ms(80))).unwrap().advice.contains("regional"));
        let far = distance(TimingName::default(), Some(ms(200))).unwrap();
        assert!(far.advice.contains("timing = \"wan\""), "{far:?}");
    }
}
