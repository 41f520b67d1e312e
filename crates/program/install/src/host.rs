//! The name, zone and address of this host.

use barque_daemon::error::Error;
use barque_identity::{Identity, Role};
use barque_model::Attribute;
use barque_model::attribute::AVAILABILITY_ZONE;
use clap::Args;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, ToSocketAddrs, UdpSocket};
use toml::Table;

/// The zone of a host for which none is given.
pub(super) const DEFAULT_ZONE: &str = "us-east-1a";
/// An address from a documentation range (TEST-NET-1), which only the default route matches.
const ANY_REMOTE_ADDRESS: &str = "192.0.2.1:9";

/// Options that describe this host.
#[derive(Debug, Clone, Default, Args)]
pub(crate) struct HostOptions {
    /// Name of this host, unique in the installation [default: the host name]
    #[arg(long)]
    pub(super) name: Option<String>,
    /// Availability zone of this host [default: the region's first, such as us-east-1a]
    #[arg(long)]
    pub(super) zone: Option<String>,
    /// IP address at which other hosts reach this one [default: that of the route to the masters, or of the
    /// default route]
    #[arg(long, value_name = "IP")]
    pub(super) address: Option<IpAddr>,
}

impl HostOptions {
    /// Returns whether any option is set.
    pub(crate) const fn is_set(&self) -> bool {
        self.name.is_some() || self.zone.is_some() || self.address.is_some()
    }

    /// Sets `name` and `zone` in a configuration: to the options, or else to their defaults if they are
    /// missing. `other_role` is the configuration of this host's other service, which supplies the defaults.
    pub(super) fn apply(&self, table: &mut Table, other_role: Option<&Table>) -> Result<(), Error> {
        let choose = |option: &Option<String>, key: &str| {
            let stored = table.get(key).or_else(|| other_role?.get(key));
            option.clone().or_else(|| Some(stored?.as_str()?.to_owned()))
        };
        let name = match choose(&self.name, "name") {
            Some(name) => name,
            None => nix::unistd::gethostname()?.to_string_lossy().into_owned(),
        };
        Identity::new(Role::Master, &name).map_err(|error| format!("{error}; set one with --name"))?;
        let zone = choose(&self.zone, "zone").unwrap_or_else(|| DEFAULT_ZONE.to_owned());
        let attribute = Attribute { name: AVAILABILITY_ZONE.into(), value: Some(zone.clone()) };
        if zone.is_empty() || attribute.validate().is_err() {
            return Err(format!("invalid zone '{zone}': use a name such as {DEFAULT_ZONE}").into());
        }
        if let Some(address) = self.address.filter(|ip| ip.is_unspecified() || ip.is_multicast()) {
            return Err(format!(
                "other hosts cannot connect to {address}: set --address to an address of this host"
            )
            .into());
        }
        table.insert("name".into(), name.into());
        table.insert("zone".into(), zone.into());
        Ok(())
    }
}

/// Rejects options that would change one of `keys` in the configuration of a service that has data.
pub(super) fn check_unchanged(stored: &Table, new: &Table, keys: &[&str]) -> Result<(), Error> {
    for key in keys {
        if let Some((stored, new)) = stored.get(*key).zip(new.get(*key)).filter(|(stored, new)| stored != new)
        {
            return Err(format!(
                "this host is already set up with {key} = {stored}, not {new}: omit the option, or run \
                 `barque uninstall --purge` first"
            )
            .into());
        }
    }
    Ok(())
}

/// Returns the source address of the route to `masters` or of the default route, or else the only address.
pub(super) fn detect_address(masters: &[String]) -> Result<IpAddr, Error> {
    let source_for = |remote: &str| {
        let remote = remote.to_socket_addrs().ok()?.next()?;
        let any: IpAddr =
            if remote.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
        // Connecting a UDP socket selects a route and sends nothing.
        let socket = UdpSocket::bind((any, 0)).ok()?;
        socket.connect(remote).ok()?;
        Some(socket.local_addr().ok()?.ip())
    };
    if let Some(address) = masters.iter().map(String::as_str).chain([ANY_REMOTE_ADDRESS]).find_map(source_for)
    {
        return Ok(address);
    }
    let addresses =
        nix::ifaddrs::getifaddrs()?.filter_map(|interface| Some(interface.address?.as_sockaddr_in()?.ip()));
    match addresses.filter(|ip| !ip.is_loopback() && !ip.is_link_local()).collect::<Vec<_>>().as_slice() {
        [only] => Ok(IpAddr::V4(*only)),
        _ => {
            Err("failed to determine this host's address, because it has no default route: set --address"
                .into())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(text: &str) -> Table {
        text.parse().unwrap()
    }

    #[test]
    fn options_override_stored_settings_which_override_those_of_the_other_role() {
        let stored = table("name = 'stored'");
        let other = table("name = 'other'\nzone = 'b'");
        let mut new = stored.clone();
        HostOptions::default().apply(&mut new, Some(&other)).unwrap();
        assert_eq!(new, table("name = 'stored'\nzone = 'b'"));
        check_unchanged(&stored, &new, &["name", "zone"]).unwrap();
        HostOptions { name: Some("given".into()), ..HostOptions::default() }.apply(&mut new, None).unwrap();
        let error = check_unchanged(&stored, &new, &["name"]).unwrap_err().to_string();
        assert!(error.contains(r#"name = "stored", not "given""#), "{error}");
    }

    #[test]
    fn rejects_invalid_options() {
        let valid = || HostOptions { name: Some("a".into()), ..HostOptions::default() };
        for options in [
            HostOptions { name: Some("a\"\nb".into()), ..valid() },
            HostOptions { zone: Some(String::new()), ..valid() },
            HostOptions { address: "0.0.0.0".parse().ok(), ..valid() },
        ] {
            assert!(options.apply(&mut Table::new(), None).is_err(), "{options:?}");
        }
    }
}
