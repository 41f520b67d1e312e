use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpStream};

use barque_runtime::METADATA_ADDR;
use barque_test_support::need::{Need, require};
use nix::sched::{CloneFlags, unshare};
use rtnetlink::LinkUnspec;

use super::super::add_metadata_address;
use super::*;
use crate::netns::{LOOPBACK, link_index, netlink, set_link};
use crate::network::redirect::PORT;

/// Moves this thread into a new network namespace that has the metadata address.
fn enter_network() {
    unshare(CloneFlags::CLONE_NEWNET).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let up = async {
        let handle = netlink()?;
        let loopback = link_index(&handle, LOOPBACK).await?.unwrap();
        set_link(&handle, LinkUnspec::new_with_index(loopback).up()).await?;
        add_metadata_address(&handle).await
    };
    runtime.block_on(up).unwrap();
}

/// Opens the redirect listener as the agent does.
fn agent_listener() -> TcpListener {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let listener = runtime.block_on(async { listen() }).unwrap();
    listener.set_nonblocking(false).unwrap();
    listener
}

/// Asserts that a connection to port 80 of `address` reaches `listener`.
fn assert_reached(address: Ipv4Addr, listener: &TcpListener) {
    let mut client = TcpStream::connect((address, PORT)).unwrap();
    let (mut server, from) = listener.accept().unwrap();
    assert_eq!(from, client.local_addr().unwrap());
    let mut buffer = [0; 5];
    client.write_all(b"hello").unwrap();
    server.read_exact(&mut buffer).unwrap();
    server.write_all(&buffer).unwrap();
    client.read_exact(&mut buffer).unwrap();
    assert_eq!(&buffer, b"hello");
}

#[test]
#[ignore = "ci: needs root"]
fn redirects_port_80_only_on_metadata_address() {
    require(&[Need::Root]);

    assert!(is_redirect_supported());
    enter_network();
    let first = agent_listener();
    let web = TcpListener::bind((Ipv4Addr::UNSPECIFIED, PORT)).unwrap();
    assert_reached(*METADATA_ADDR.ip(), &first);
    assert_reached(Ipv4Addr::LOCALHOST, &web);
    // A new agent takes over while the container is serving. Dropping the listener would not free the port
    // while a process that another test has just forked still holds a copy.
    rustix::net::shutdown(&first, rustix::net::Shutdown::Both).unwrap();
    let second = agent_listener();
    assert_reached(*METADATA_ADDR.ip(), &second);
    assert_reached(Ipv4Addr::LOCALHOST, &web);
}
