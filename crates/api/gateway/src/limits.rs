//! Resource limits, per request and in total.

use std::time::Duration;

/// The limits of the endpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// Maximum size of a request body, both before and after decompression, unless its operation has a limit of
    /// its own. The largest ECS input, a task definition, is limited to 64 KiB.
    pub body_bytes_max: usize,
    /// Maximum total size of the bodies above `body_bytes_max` whose requests are being processed.
    pub large_bodies_bytes_max: usize,
    /// Timeout from a request's headers to its response.
    pub request_timeout: Duration,
    /// Timeout from a request's headers to the end of its body.
    pub body_timeout: Duration,
    /// Maximum requests whose body is still being received, per address and in total. They are counted
    /// separately from requests being processed, and a new one evicts one of the address that has the most, so slow
    /// clients cannot block others. The same limits apply
    /// to terminals that have not presented a ticket. A large body counts once for each `body_bytes_max`.
    pub pending_bodies_max: (usize, usize),
    /// Maximum requests being processed. An excess request is rejected immediately with a retryable error, unless
    /// another principal has more requests, of which it then evicts one.
    /// Together with the body limits, this bounds the memory used by requests.
    pub concurrent_requests_max: usize,
    /// Maximum open event streams and calls of operations with a timeout of their own, such as Lambda's `Invoke`.
    /// They do not count against `concurrent_requests_max`.
    pub long_requests_max: usize,
    /// Maximum concurrent terminal sessions. Each holds buffers while it is open.
    pub sessions_max: usize,
    /// Maximum open connections, if the open file limit allows that many.
    pub connections_max: usize,
    /// Maximum open connections per address.
    pub address_connections_max: usize,
    /// Timeout for a new connection to reveal its protocol.
    pub handshake_timeout: Duration,
    /// Maximum total size of a request's headers.
    pub head_bytes_max: usize,
    /// Maximum number of headers per request.
    pub headers_max: usize,
    /// Timeout for a connection to send the headers of its next request.
    pub head_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            body_bytes_max: 1 << 20,
            large_bodies_bytes_max: 192 << 20,
            request_timeout: Duration::from_secs(30),
            body_timeout: Duration::from_secs(20),
            pending_bodies_max: (128, 512),
            concurrent_requests_max: 256,
            long_requests_max: 256,
            sessions_max: 256,
            connections_max: 4096,
            address_connections_max: 1024,
            handshake_timeout: Duration::from_secs(10),
            head_bytes_max: 64 << 10,
            headers_max: 100,
            head_timeout: Duration::from_secs(60),
        }
    }
}
