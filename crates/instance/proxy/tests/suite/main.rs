//! Tests of the proxy and its supervisor, with real sockets on loopback addresses.

#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod fixture;
mod health;
mod namespaces;
mod ports;
mod supervisor;
mod tcp;
mod tls;
mod udp;
