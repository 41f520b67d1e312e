//! Rules that drop forwarded traffic by default.

use super::nat::{STATUS_DNAT, within};
use super::{
    EARLY_PRIORITY, FORWARD, INET4, SOURCE, Transaction, accept, connection, differs, equals, load, mask,
    meta, verdict,
};
use ipnet::Ipv4Net;
use netlink_bindings::nftables::{CtKeys, MetaKeys, Registers, VerdictCode};

const CHAIN: &str = "forward";
const REGISTER: Registers = Registers::Reg3200;
/// The conntrack states `ESTABLISHED` and `RELATED`.
const REPLY_STATES: u32 = 2 | 4;
/// Prefixes of the names of Barque's interfaces.
const OWN_INTERFACES: [&str; 2] = ["barque", "bq"];
/// The bridge of the `docker` runtime's containers.
const DOCKER_BRIDGE: &str = "docker0";

impl Transaction {
    /// Replaces the table with one that drops what is forwarded to the interfaces whose names start with `bridge`,
    /// except for replies, published ports, the host's own tasks and `sources`.
    pub(crate) fn close_bridge(&mut self, bridge: &str, sources: &[Ipv4Net]) {
        self.begin_forwarding();
        self.rule(INET4, CHAIN, |rule| {
            accept(differs(meta(rule, MetaKeys::Oifname, REGISTER), bridge.as_bytes()))
        });

        for source in sources {
            self.rule(INET4, CHAIN, |rule| accept(within(load(rule, &SOURCE, REGISTER), *source)));
        }

        self.rule(INET4, CHAIN, |rule| verdict(rule, VerdictCode::Drop));
    }

    /// Replaces the table with one that drops the routed traffic that belongs to no container. `bridges` are the
    /// names of the host's bridges, and `routing` those of the interfaces whose traffic the operator wants forwarded.
    pub(crate) fn close_host(&mut self, bridges: &[String], routing: &[String]) {
        self.begin_forwarding();

        for interface in routing {
            self.accept_interface(MetaKeys::Iifname, &format!("{interface}\0"));
        }

        // The tables of `close_bridge` decide about these.
        for prefix in OWN_INTERFACES {
            self.accept_interface(MetaKeys::Oifname, prefix);
        }

        // The rules below would let a host whose network cards are in bridges route between them.
        for bridge in bridges.iter().filter(|name| !has_containers(name)) {
            let name = format!("{bridge}\0");
            self.rule(INET4, CHAIN, |rule| {
                let rule = equals(meta(rule, MetaKeys::Iifname, REGISTER), name.as_bytes());
                verdict(differs(meta(rule, MetaKeys::Oifname, REGISTER), name.as_bytes()), VerdictCode::Drop)
            });
        }

        // With `br_netfilter`, frames that only cross a bridge, such as those of virtual machines, come here too.
        self.rule(INET4, CHAIN, |rule| {
            let rule = equals(meta(rule, MetaKeys::Iifkind, REGISTER), b"bridge\0");
            accept(equals(meta(rule, MetaKeys::Oifkind, REGISTER), b"bridge\0"))
        });

        self.rule(INET4, CHAIN, |rule| verdict(rule, VerdictCode::Drop));
    }

    /// Starts a table that accepts replies, translated destinations and the traffic from tasks.
    fn begin_forwarding(&mut self) {
        self.recreate_table(INET4);
        self.base_chain(INET4, CHAIN, (FORWARD, EARLY_PRIORITY));

        for (key, bits) in [(CtKeys::State, REPLY_STATES), (CtKeys::Status, STATUS_DNAT)] {
            self.rule(INET4, CHAIN, |rule| {
                accept(differs(mask(connection(rule, key), &bits.to_ne_bytes(), &[0; 4]), &[0; 4]))
            });
        }

        for prefix in OWN_INTERFACES.into_iter().chain([DOCKER_BRIDGE]) {
            self.accept_interface(MetaKeys::Iifname, prefix);
        }
    }

    fn accept_interface(&mut self, key: MetaKeys, prefix: &str) {
        self.rule(INET4, CHAIN, |rule| accept(equals(meta(rule, key, REGISTER), prefix.as_bytes())));
    }
}

fn has_containers(bridge: &str) -> bool {
    bridge == DOCKER_BRIDGE || OWN_INTERFACES.iter().any(|prefix| bridge.starts_with(prefix))
}
