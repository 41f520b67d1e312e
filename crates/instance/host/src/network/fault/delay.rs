//! The queue in which packets are delayed: a `prio` queueing discipline with `netem` in an additional band.
//!
//! A packet enters that band only if a rule has set its priority to [`DELAYED_CLASS`]. The queue therefore has no effect
//! once the rule has expired, and it is never removed, which would drop the packets in it.

use super::INTERFACE;
use crate::network::raw_netlink::{self, ACKNOWLEDGE};
use netlink_bindings::utils::push_header;
use nix::sys::socket::SockProtocol;
use std::io;
use std::time::Duration;

/// The handles `fa01:` and `fa02:`.
const PRIO_HANDLE: u32 = 0xfa01_0000;
const NETEM_HANDLE: u32 = 0xfa02_0000;
/// The second band, `fa01:2`.
pub(in crate::network) const DELAYED_CLASS: u32 = PRIO_HANDLE | 2;
/// `TC_H_ROOT`.
const ROOT: u32 = u32::MAX;
/// `RTM_NEWQDISC`, and `NLM_F_REQUEST`, `NLM_F_REPLACE` and `NLM_F_CREATE`.
const NEW_QDISC: u16 = 36;
const FLAGS: u16 = 0x1 | 0x100 | 0x400 | ACKNOWLEDGE;
/// `TCA_KIND` and `TCA_OPTIONS`.
const KIND: u16 = 1;
const OPTIONS: u16 = 2;
/// Maximum number of delayed packets, which is netem's default. They do not count against the task's memory.
const PACKETS_MAX: u32 = 1000;
/// The length of the ticks in which netem counts time.
const TICK_NS: u128 = 64;

/// Creates or changes the queue in the network namespace of this thread.
pub(super) fn set(delay: Duration, jitter: Duration) -> io::Result<()> {
    let interface = nix::net::if_::if_nametoindex(INTERFACE)?;

    // `tc_prio_qopt`: the number of bands, and a map that sends all 16 ordinary priorities to the first.
    replace(interface, ROOT, PRIO_HANDLE, b"prio\0\0\0\0", &[2, 0, 0, 0, 0])?;

    // `tc_netem_qopt`: latency, limit, loss, gap, duplication and jitter.
    let ticks = |time: Duration| u32::try_from(time.as_nanos() / TICK_NS).unwrap_or(u32::MAX);
    let options = [ticks(delay), PACKETS_MAX, 0, 0, 0, ticks(jitter)];
    replace(interface, DELAYED_CLASS, NETEM_HANDLE, b"netem\0\0\0", &options)
}

/// Does what `tc qdisc replace` does. The bindings have no type for the options of these two disciplines.
fn replace(interface: u32, parent: u32, handle: u32, kind: &[u8; 8], options: &[u32]) -> io::Result<()> {
    let bytes = |words: &[u32]| words.iter().flat_map(|word| word.to_ne_bytes()).collect::<Vec<u8>>();

    // `tcmsg`: family, interface, handle, parent and info.
    let mut payload = bytes(&[0, interface, handle, parent, 0]);
    for (attribute, value) in [(KIND, kind.to_vec()), (OPTIONS, bytes(options))] {
        push_header(&mut payload, attribute, u16::try_from(value.len()).map_err(io::Error::other)?);
        payload.extend(value);
    }

    // `nlmsghdr`: length, type, flags, sequence number and port.
    let length = u32::try_from(16 + payload.len()).map_err(io::Error::other)?;
    let header =
        [&length.to_ne_bytes()[..], &NEW_QDISC.to_ne_bytes(), &FLAGS.to_ne_bytes(), &[0; 8]].concat();

    let socket = raw_netlink::send_messages(SockProtocol::NetlinkRoute, &[header, payload].concat())?;
    raw_netlink::receive(&socket, |_| {})
}
