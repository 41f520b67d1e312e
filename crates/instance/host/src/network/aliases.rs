//! Redirects the ports of Service Connect aliases inside a task's network namespace.
//!
//! A task often listens on all addresses, at the same port as an alias. The proxy therefore listens on another
//! port of the alias's address, and stateless rules translate between the two.

use std::fs::File;
use std::io::{self, ErrorKind};

use nix::sched::{CloneFlags, setns};

use super::filter::Transaction;

const TABLE: &str = "barque-aliases";
/// The first two bytes of every alias's address.
const PREFIX: [u8; 2] = [127, 255];
/// The bits in which the two ports differ. Ports below 4096 move above Linux's ephemeral range.
const PORT_BITS: u16 = 0xf000;

/// Returns the port on which the proxy receives the connections to `port` of an alias.
#[must_use]
pub const fn alias_listen_port(port: u16) -> u16 {
    port ^ PORT_BITS
}

/// Installs the redirect in a network namespace, unless it exists.
///
/// # Errors
///
/// Returns an error if the namespace cannot be entered or the kernel lacks nftables.
pub fn redirect_aliases(namespace: &File) -> io::Result<()> {
    let install = || {
        setns(namespace, CloneFlags::CLONE_NEWNET)?;
        let mut rules = Transaction::new(TABLE);
        rules.flip_port_bits(PREFIX, PORT_BITS);
        match rules.commit() {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
            result => result,
        }
    };
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("netns".to_owned()).spawn_scoped(scope, install)?;
        thread.join().unwrap_or_else(|_| Err(io::Error::other("the network namespace thread panicked")))
    })
}

#[cfg(test)]
mod tests {
    use barque_test_support::need::{Need, require};
    use std::net::{Ipv4Addr, TcpListener, TcpStream};

    use nix::sched::unshare;
    use rtnetlink::LinkUnspec;

    use super::*;
    use crate::netns::{LOOPBACK, link_index, netlink, open_netns, set_link};

    #[test]
    #[ignore = "ci: needs root"]
    fn task_and_alias_share_port() {
        require(&[Need::Root]);

        unshare(CloneFlags::CLONE_NEWNET).unwrap();
        let up = async {
            let handle = netlink()?;
            let loopback = link_index(&handle, LOOPBACK).await?.unwrap();
            set_link(&handle, LinkUnspec::new_with_index(loopback).up()).await
        };
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(up).unwrap();
        for _ in 0..2 {
            redirect_aliases(&open_netns("thread-self").unwrap()).unwrap();
        }
        let alias = Ipv4Addr::new(127, 255, 3, 4);
        let proxy = TcpListener::bind((alias, alias_listen_port(80))).unwrap();
        let task = TcpListener::bind((Ipv4Addr::UNSPECIFIED, 80)).unwrap();
        for (address, listener) in [(alias, proxy), (Ipv4Addr::LOCALHOST, task)] {
            let client = TcpStream::connect((address, 80)).unwrap();
            assert_eq!(listener.accept().unwrap().1, client.local_addr().unwrap());
        }
    }
}
