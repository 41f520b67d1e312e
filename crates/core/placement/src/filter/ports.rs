//! Static host ports must be free.

use crate::candidate::Candidate;
use crate::request::Request;
use crate::verdict::Verdict;
use barque_model::Port;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    conflict(request, candidate).is_none()
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<Verdict> {
    let port = conflict(request, candidate)?;
    Some(if is_reserved(port, candidate) { Verdict::PortReserved(port) } else { Verdict::PortTaken(port) })
}

fn conflict(request: &Request, candidate: &Candidate) -> Option<Port> {
    let busy = |port: &Port| candidate.taken_ports.contains(port) || is_reserved(*port, candidate);
    request.ports.iter().copied().find(busy)
}

fn is_reserved(port: Port, candidate: &Candidate) -> bool {
    candidate.instance.reserved_ports.contains(&port)
}
