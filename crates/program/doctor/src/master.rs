//! Checks the requirements of a master: ports, disk speed and space, certificate expiry and reachable peers.

use super::finding::Finding;
use super::host::Host;
use super::{alarm, disk, file, peer, port, production};
use barque_consensus::Timing;
use barque_daemon::authority;
use barque_daemon::server::{
    AWS_CERTIFICATE_EXPIRY_WARNING, CA_EXPIRY_WARNING, ServerConfig, TimingName, aws_certificate, security_of,
};
use barque_gateway::StaticKey;
use barque_replica::free_bytes_min;
use std::path::Path;
use std::time::Duration;

/// Checks this host as a master.
pub(super) async fn check(host: &Host, path: &Path, config: &ServerConfig) -> Vec<Finding> {
    let mut findings = vec![configuration(path, config)];
    findings.extend(file::check_permissions("configuration", path));
    findings.extend(super::access::check(path, config));
    findings.extend(check_host(host, config));
    findings.extend(config.aws_certificate.iter().flat_map(|file| check_aws_certificate(file, config)));
    match security_of(config) {
        Err(_)
            if config.join_token.is_some()
                && config.authority.as_ref().is_some_and(|file| !file.exists()) =>
        {
            let found = "not present yet: this master fetches it with its join token at startup";
            findings.push(Finding::ok("authority", found));
        }
        Err(error) => {
            let advice = "copy the same CA file to all masters, readable by the barque-server user".into();
            findings.push(Finding::failure("authority", error.to_string(), advice));
        }
        Ok((security, _)) => {
            findings.extend(config.authority.iter().flat_map(|file| check_ca(file)));
            let others = config.masters.iter().filter(|master| master.name != config.name);
            let mut others: Vec<&str> = others.map(|master| master.control_addr.as_str()).collect();
            let recorded = barque_daemon::known_masters::read(&config.data_dir, &[]);
            if config.masters.is_empty() {
                others.extend(
                    recorded.iter().map(String::as_str).filter(|other| *other != config.control_addr),
                );
            }
            // This master counts toward the quorum.
            let (found, probes) = peer::check(&others, &security, "masters", config.masters.len() / 2).await;
            findings.extend(found);
            let addresses: Vec<&str> = std::iter::once(config.control_addr.as_str()).chain(others).collect();
            let alarms = alarm::check(&addresses, &security).await;
            let is_running = !alarms.is_empty();
            findings.extend(alarms);
            if is_running {
                findings.extend(production::check(config, &addresses, &security).await);
            }
            findings
                .extend(check_round_trip(config.timing, probes.iter().map(|probe| probe.round_trip).max()));
        }
    }
    findings
}

/// Checks the ports, the disk and the clock.
pub(super) fn check_host(host: &Host, config: &ServerConfig) -> Vec<Finding> {
    let settings = ["raft_addr", "control_addr", "aws_addr"];
    let ports = settings.into_iter().zip(config.bound_addresses());
    let mut findings: Vec<Finding> =
        ports.map(|(key, address)| port::tcp(host, key, &address, "server")).collect();
    let timing = Timing::from(config.timing);
    let percent = u64::from(config.disk_free_percent_min);
    findings
        .push(disk::check_free_space(&config.data_dir, |total_bytes| free_bytes_min(total_bytes, percent)));
    findings.push(disk::check_sync_latency(&config.data_dir, timing.heartbeat()));
    findings.push(host.time_sync());
    findings
}

fn configuration(path: &Path, config: &ServerConfig) -> Finding {
    let check_name = "configuration";
    let name = path.display();
    let invalid = |reason: String, advice: &str| {
        Finding::failure(check_name, format!("{name}: {reason}"), advice.into())
    };
    let advice = "set access_key_id, and set secret_access_key to the output of `openssl rand -base64 30`; use the \
     same values on all masters";
    match (&config.access_key_id, &config.secret_access_key) {
        (Some(id), Some(secret)) => {
            if let Err(error) = StaticKey::new(id, secret, &config.account) {
                return invalid(error.to_string(), advice);
            }
        }
        // With a CA, a key is generated for the first administrator.
        (None, None) if config.authority.is_some() => {}
        _ => return invalid("no access key for AWS clients".into(), advice),
    }
    if let Some(Err(reason)) =
        config.machines.as_ref().map(|machines| machines.driver(config.authority.clone()))
    {
        return invalid(reason.to_string(), "correct [machines]");
    }
    if config.masters.is_empty() {
        return Finding::ok(check_name, format!("{name}: master {}", config.name));
    }
    if !config.masters.contains(&config.master()) {
        let reason = format!("no [[masters]] entry matches the name and addresses of {}", config.name);
        return invalid(reason, "make this master's [[masters]] entry match the top-level keys");
    }
    if config.masters.len().is_multiple_of(2) {
        let found = format!(
            "{name}: {} masters tolerate no more failures than the odd number below",
            config.masters.len()
        );
        return Finding::warning(check_name, found, "run 1, 3, 5 or 7 masters".into());
    }
    Finding::ok(check_name, format!("{name}: master {} of {}", config.name, config.masters.len()))
}

/// Checks the CA file's expiry and permissions.
fn check_ca(path: &Path) -> Vec<Finding> {
    let check_name = "authority";
    let advice = "rotate the root before it expires with `barque authority rotate`; if it has expired, create a \
     new CA with `barque authority create` and join all hosts again";
    let expires_at = authority::read(path).and_then(|authority| Ok(authority.expires_at()?));
    let expiry = match expires_at {
        Ok(expiry_time) => file::check_expiry(
            check_name,
            &path.display().to_string(),
            expiry_time,
            CA_EXPIRY_WARNING,
            advice,
        ),
        Err(error) => Finding::failure(check_name, error.to_string(), advice.into()),
    };
    std::iter::once(expiry).chain(file::check_permissions(check_name, path)).collect()
}

/// Checks the expiry of the AWS endpoint's certificate and the permissions of its key.
fn check_aws_certificate(path: &Path, config: &ServerConfig) -> Vec<Finding> {
    let check_name = "certificate";
    let advice = "renew it with its issuer; this master reloads the file automatically";
    let expires_at = aws_certificate(config).and_then(|certificate| {
        let certificate = certificate.ok_or("no certificate for AWS clients is configured")?;
        Ok(certificate.expires_at()?)
    });
    let expiry = match expires_at {
        Ok(expiry_time) => file::check_expiry(
            check_name,
            &path.display().to_string(),
            expiry_time,
            AWS_CERTIFICATE_EXPIRY_WARNING,
            advice,
        ),
        Err(error) => Finding::failure(check_name, error.to_string(), "correct aws_certificate".into()),
    };
    let key = config.aws_certificate_key.as_deref().unwrap_or(path);
    std::iter::once(expiry).chain(file::check_permissions(check_name, key)).collect()
}

/// Returns a warning if the round trip between masters is too long for the configured timing profile.
fn check_round_trip(timing: TimingName, farthest: Option<Duration>) -> Option<Finding> {
    let farthest = farthest?;
    (farthest > Timing::from(timing).round_trip_max()).then(|| {
        let found = format!("the round trip to the farthest master is {} ms", farthest.as_millis());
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
    use super::super::finding::Severity;
    use super::*;

    fn example() -> ServerConfig {
        barque_daemon::config::read(
            concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/server.toml").as_ref(),
        )
        .unwrap()
    }

    /// Returns the finding for the example configuration after applying `change`.
    fn check_example(change: impl FnOnce(&mut ServerConfig)) -> (Severity, String) {
        let access_key_id = Some("A".repeat(20));
        let secret_access_key = Some("s".repeat(40));
        let mut config = ServerConfig { access_key_id, secret_access_key, ..example() };
        change(&mut config);
        let found = configuration(Path::new("f"), &config);
        (found.severity, found.message)
    }

    #[test]
    fn reports_configuration_errors() {
        assert_eq!(check_example(|_| {}), (Severity::Ok, "f: master master-1 of 3".into()));
        assert_eq!(
            check_example(|config| config.secret_access_key = Some("short".into())).0,
            Severity::Failure
        );
        assert_eq!(check_example(|config| drop(config.masters.pop())).0, Severity::Warning);
        let (severity, found) = check_example(|config| config.control_addr = "10.0.9.9:7010".into());
        assert!(
            severity == Severity::Failure
                && found.contains("no [[masters]] entry matches the name and addresses of master-1"),
            "{found}"
        );
    }

    #[test]
    fn advises_timing_for_long_round_trip() {
        let ms = Duration::from_millis;
        assert_eq!(check_round_trip(TimingName::Lan, None), None);
        assert_eq!(check_round_trip(TimingName::default(), Some(ms(150))), None);
        assert!(check_round_trip(TimingName::Lan, Some(ms(80))).unwrap().advice.contains("regional"));
        let far = check_round_trip(TimingName::default(), Some(ms(200))).unwrap();
        assert!(far.advice.contains("timing = \"wan\""), "{far:?}");
    }
}
