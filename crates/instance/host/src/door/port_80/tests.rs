use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};

use barque_runtime::DOOR;
use nix::sched::{CloneFlags, unshare};
use rtnetlink::LinkUnspec;

use super::super::take_address;
use super::*;
use crate::netns::{LOOPBACK, index, netlink, set};
use crate::network::redirect::PORT;

/// A network of its own for this thread, with the door's address.
fn enter_network() {
    unshare(CloneFlags::CLONE_NEWNET).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let up = async {
        let handle = netlink()?;
        let loopback = index(&handle, LOOPBACK).await?.unwrap();
        set(&handle, LinkUnspec::new_with_index(loopback).up()).await?;
        take_address(&handle).await
    };
    runtime.block_on(up).unwrap();
}

/// Listens as the agent does.
fn agent() -> TcpListener {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let listener = runtime.block_on(async { listen() }).unwrap();
    listener.set_nonblocking(false).unwrap();
    listener
}

/// Whoever calls port 80 of this address talks to this listener.
fn assert_reached(address: Ipv4Addr, listener: &TcpListener) {
    let mut caller = TcpStream::connect((address, PORT)).unwrap();
    let (mut called, from) = listener.accept().unwrap();
    assert_eq!(from, caller.local_addr().unwrap());
    let mut heard = [0; 5];
    caller.write_all(b"hello").unwrap();
    called.read_exact(&mut heard).unwrap();
    called.write_all(&heard).unwrap();
    caller.read_exact(&mut heard).unwrap();
    assert_eq!(&heard, b"hello");
}

#[test]
fn port_80_leads_to_the_agent_and_is_the_containers_own() {
    if !rustix::process::geteuid().is_root() {
        let required = std::env::var("BARQUE_REQUIRE").unwrap_or_default();
        assert!(!required.split(',').any(|need| need == "root"), "BARQUE_REQUIRE demands root");
        return;
    }
    assert!(is_led());
    enter_network();
    let first = agent();
    let web = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).unwrap();
    assert_reached(*DOOR.ip(), &first);
    assert_reached(Ipv4Addr::LOCALHOST, &web);
    // Another agent comes, while the container serves.
    // Dropping it would not free the port while a process that another test has just forked still holds a copy.
    rustix::net::shutdown(&first, rustix::net::Shutdown::Both).unwrap();
    let second = agent();
    assert_reached(*DOOR.ip(), &second);
    assert_reached(Ipv4Addr::LOCALHOST, &web);
}
