//! What one request, and all of them together, may take.

use std::time::Duration;

/// Bounds of the endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Bytes of a request's body. ECS bounds a task definition to 64 KiB; nothing else comes near.
    pub body_bytes_max: usize,
    /// Time from a request's headers to its response.
    pub request_timeout: Duration,
    /// Time from a request's headers to the end of its body.
    pub body_timeout: Duration,
    /// Requests at once whose headers are here and whose body is not: of one address, and of all. They do not count as worked on, so
    /// that whoever dawdles keeps no others out. As many may open terminals whose tickets are not here.
    pub late_bodies_max: (usize, usize),
    /// Requests worked on at once. More are refused at once, for the caller to come back. With the bound of the body, and that of
    /// late ones, it bounds the memory that requests take.
    pub concurrent_requests_max: usize,
    /// Terminals in containers at once: each holds buffers for as long as it is open.
    pub sessions_max: usize,
    /// Open connections, if the limit on open files allows as many.
    pub connections_max: usize,
    /// Open connections of one address.
    pub address_connections_max: usize,
    /// Time for a connection to say what it speaks.
    pub greeting_timeout: Duration,
    /// Bytes of a request's head, all headers together.
    pub head_bytes_max: usize,
    /// Headers of a request.
    pub headers_max: usize,
    /// Time for a connection to send the head of its next request.
    pub head_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            body_bytes_max: 1 << 20,
            request_timeout: Duration::from_secs(30),
            body_timeout: Duration::from_secs(20),
            late_bodies_max: (128, 512),
            concurrent_requests_max: 256,
            sessions_max: 256,
            connections_max: 4096,
            address_connections_max: 1024,
            greeting_timeout: Duration::from_secs(10),
            head_bytes_max: 64 << 10,
            headers_max: 100,
            head_timeout: Duration::from_secs(60),
        }
    }
}
