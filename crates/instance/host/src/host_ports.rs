//! Ports of the host: whether they are free is found out by taking them.

use std::fs;
use std::net::{Ipv4Addr, TcpListener, UdpSocket};

use rand::Rng;

/// Where dynamic ports come from if the kernel does not say.
const DYNAMIC_PORTS: (u16, u16) = (49_153, 65_535);

/// A port of the host that is ours.
#[derive(Debug)]
pub enum Bound {
    Tcp(TcpListener),
    Udp(UdpSocket),
}

/// Takes a port.
pub fn bind(udp: bool, ip: Ipv4Addr, port: u16) -> std::io::Result<Bound> {
    if udp {
        UdpSocket::bind((ip, port)).map(Bound::Udp)
    } else {
        TcpListener::bind((ip, port)).map(Bound::Tcp)
    }
}

/// The ports that the kernel itself gives out, both ends included: those are nobody's for long.
pub fn dynamic_range() -> (u16, u16) {
    let text = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let mut numbers = text.split_whitespace().map(str::parse);
    match (numbers.next(), numbers.next()) {
        (Some(Ok(first)), Some(Ok(last))) => (first, last),
        _ => DYNAMIC_PORTS,
    }
}

/// Takes `count` ports in a row between `first` and `last`; `take` answers with `None` where one is not to be had. Looks from a random
/// place on, so that a port that was given back is not given to the next one at once.
pub fn row<T>(
    count: u16,
    (first, last): (u16, u16),
    take: impl Fn(u16) -> Option<T>,
) -> Option<(u16, Vec<T>)> {
    let latest = last.checked_sub(count.checked_sub(1)?).filter(|latest| *latest >= first)?;
    let begin = rand::rng().random_range(first..=latest);
    let look = |from: u16| {
        let mut taken = Vec::new();
        for port in from..=last {
            match take(port) {
                Some(one) => taken.push(one),
                None => taken.clear(),
            }
            if taken.len() == usize::from(count) {
                return Some((port - (count - 1), taken));
            }
        }
        None
    };
    look(begin).or_else(|| look(first))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is given of the ports 10 to 19, where a dot is a free one.
    fn check(ports: &str, count: u16, possible: &[u16]) {
        let take = |port: u16| ports.as_bytes().get(usize::from(port - 10)).filter(|mark| **mark == b'.');
        let mut given = std::collections::BTreeSet::new();
        for _ in 0..200 {
            let found = row(count, (10, 19), take);
            assert!(found.as_ref().is_none_or(|(_, taken)| taken.len() == usize::from(count)));
            given.extend(found.map(|(port, _)| port));
        }
        assert_eq!(given.into_iter().collect::<Vec<_>>(), possible, "{ports}");
    }

    #[test]
    fn rows_lie_where_all_their_ports_are_free() {
        check("..........", 10, &[10]);
        check(".x...x.xx.", 3, &[12]);
        check(".x...x.xx.", 1, &[10, 12, 13, 14, 16, 19]);
        check("xxxxxxxxxx", 1, &[]);
        check(".x.x.x.x.x", 2, &[]);
        check("..........", 11, &[]);
    }
}
