//! Static host ports must be free.

use crate::candidate::Candidate;
use crate::failure::FilterFailure;
use crate::request::Request;
use barque_model::Port;

pub(super) fn check(request: &Request, candidate: &Candidate) -> bool {
    conflict(request, candidate).is_none()
}

pub(super) fn explain(request: &Request, candidate: &Candidate) -> Option<FilterFailure> {
    let port = conflict(request, candidate)?;
    Some(if candidate.instance.reserved_ports.contains(&port) {
        FilterFailure::PortReserved(port)
    } else if is_reserved(port, request, candidate) {
        FilterFailure::PortOfLoadBalancer(port)
    } else {
        FilterFailure::PortInUse(port)
    })
}

fn conflict(request: &Request, candidate: &Candidate) -> Option<Port> {
    let busy = |port: &Port| candidate.used_ports.contains(port) || is_reserved(*port, request, candidate);
    request.ports.iter().copied().find(busy)
}

fn is_reserved(port: Port, request: &Request, candidate: &Candidate) -> bool {
    let instance = &candidate.instance;
    instance.reserved_ports.contains(&port) || request.listener_ports.contains(&(instance.id, port))
}
