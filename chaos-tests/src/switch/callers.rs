//! Identifies the process that opened a connection, using `/proc`.

use super::CLIENT;
use crate::processes;
use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

/// Lookup attempts before a connection is assumed closed. The kernel's connection table can omit entries
/// while others are added or removed.
const LOOKUP_ATTEMPTS: usize = 50;

/// Maps connections to the names of an installation's processes.
#[derive(Debug)]
pub(super) struct Callers {
    dir: PathBuf,
    /// Cached process names by PID. Refreshed when a connection belongs to none of them.
    known: Mutex<BTreeMap<i32, String>>,
    /// The kernel's connection table and the time at which reading it began. Reads are slow, so concurrent
    /// lookups share one.
    table: Mutex<Option<(Instant, String)>>,
}

impl Callers {
    pub(super) fn new(dir: &Path) -> Self {
        Self { dir: dir.to_owned(), known: Mutex::default(), table: Mutex::default() }
    }

    /// Returns the name of the master or agent that connected from `address` to the local `port`, or
    /// [`CLIENT`].
    pub(super) fn name(&self, address: SocketAddr, port: u16) -> String {
        let lookup = |_| {
            let requested_at = Instant::now();
            let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
            if table.as_ref().is_none_or(|(read_at, _)| *read_at < requested_at) {
                *table = Some((Instant::now(), read_table()));
            }
            socket_between(&table.as_ref()?.1, address, port)
        };
        let Some(socket) = (0..LOOKUP_ATTEMPTS).find_map(lookup) else { return CLIENT.to_owned() };
        // A closed socket has no inode. Most open ones belong to the test itself.
        if socket == "socket:[0]" || has_socket(std::process::id().cast_signed(), &socket) {
            return CLIENT.to_owned();
        }
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(name) = owner_name(&known, &socket) {
            return name;
        }
        let candidates = processes::mentioning(&self.dir).into_iter();
        *known = candidates.filter_map(|process| Some((process.pid, name_of(process.pid)?))).collect();
        owner_name(&known, &socket).unwrap_or_else(|| CLIENT.to_owned())
    }
}

/// Returns the kernel's connections. gRPC's C library connects to IPv4 addresses from IPv6 sockets, which have a table
/// of their own. A caller that is never found waits for all attempts, which take seconds on a busy host.
fn read_table() -> String {
    ["tcp", "tcp6"]
        .map(|name| fs::read_to_string(format!("/proc/self/net/{name}")).unwrap_or_default())
        .concat()
}

fn owner_name(known: &BTreeMap<i32, String>, socket: &str) -> Option<String> {
    known.iter().find(|(pid, _)| has_socket(**pid, socket)).map(|(_, name)| name.clone())
}

/// Returns the socket that connected from `address` to the local `port`, in `/proc/PID/fd` format. Both ends
/// are compared, because the kernel reuses a source port for different destinations.
fn socket_between(table: &str, address: SocketAddr, port: u16) -> Option<String> {
    let IpAddr::V4(ip) = address.ip() else { return None };
    let encode = |ip: Ipv4Addr, port: u16| format!("{:08X}:{port:04X}", u32::from_ne_bytes(ip.octets()));
    let ends = [encode(ip, address.port()), encode(Ipv4Addr::LOCALHOST, port)];
    let fields = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());

    // An IPv4-mapped address ends with the IPv4 address.
    let matches = |found: &[&str]| found.iter().zip(&ends).all(|(found, end)| found.ends_with(end));
    let found = fields.into_iter().find(|fields| fields.get(1..3).is_some_and(matches))?;
    Some(format!("socket:[{}]", found.get(9)?))
}

fn has_socket(pid: i32, socket: &str) -> bool {
    let open = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    open.filter_map(|entry| fs::read_link(entry.path()).ok()).any(|target| target.as_os_str() == socket)
}

/// Derives a process's name from its configuration path: `master-1.toml` or `master-4/server.toml`.
fn name_of(pid: i32) -> Option<String> {
    let args = processes::command_line(pid);
    let flag = args.iter().position(|arg| arg == "--config")?;
    let file = Path::new(args.get(flag + 1)?);
    let name_path = if file.ends_with("server.toml") { file.parent()? } else { file };
    Some(name_path.file_stem()?.to_string_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{TcpListener, TcpStream};

    #[test]
    fn finds_a_dual_stack_socket() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let port = listener.local_addr().unwrap().port();

        // Like gRPC, the client falls back to IPv4 on a kernel without IPv6.
        let addresses = [(Ipv4Addr::LOCALHOST.to_ipv6_mapped(), port).into(), listener.local_addr().unwrap()];
        let _client = TcpStream::connect(&addresses[..]).unwrap();
        let (_server, address) = listener.accept().unwrap();

        let socket = (0..LOOKUP_ATTEMPTS).find_map(|_| socket_between(&read_table(), address, port));
        assert!(has_socket(std::process::id().cast_signed(), &socket.unwrap()));
    }
}
