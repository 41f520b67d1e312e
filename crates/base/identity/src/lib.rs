//! Identity and trust: certificates for masters, agents and operators, and TLS on every port.
//!
//! ```text
//! authority.pem (all masters) --issues--> masters: their own certificates, every 12 hours
//!                             '-signs--> join tokens --> agents: a one-day certificate per instance, renewed twice a day
//!                             '-issues--> operators: a credentials file for `barque` and other gRPC clients
//! ```
//!
//! **Invariants**
//! - Each installation has one certificate authority (CA). Its processes trust only that CA, never the host's
//!   trust store.
//! - Certificate rotation replaces the CA's root without downtime ([`CertificateAuthority::rotate`]).
//!   Certificates signed by the old root become invalid when it is retired.
//! - A certificate states its owner's [`Role`] and name. An agent cannot impersonate a master or another
//!   instance.
//! - An agent's certificate is useful only while the masters hold a grant for its instance. The grant comes from
//!   the join token.
//! - Authorization of RPCs by role is a single table ([`authorization`]); anything not listed is denied.
//! - Private keys stay on the host that generated them: an agent sends a certificate signing request.
//! - Without a CA there is no TLS, and a process listens and connects only on loopback ([`is_loopback`]).
//! - Secrets stored by masters are encrypted ([`Sealer`]) before they enter the log.
//! - A client must send its first bytes within a timeout. Each port has a share of the open file limit
//!   ([`ConnectionBudget`]); a full port evicts unauthenticated connections.
//! - An expired certificate grants no access, except that an agent can renew one for a few more weeks unless
//!   it was revoked.
//! - A revoked certificate cannot open connections, and its existing connections are closed
//!   ([`Security::revoke`]).
//! - A drill blocks the connections of a process for at most [`FAULT_DURATION_MAX`] ([`Isolation`]).
//! - A certificate from an external CA ([`ServerCertificate`]) is presented only to web clients, which
//!   present none themselves.
//!
//! **Not here**: AWS access keys and the revocation list (`barque-state`); operator permissions
//! (`barque-context`). A compromised master holds the CA key and can impersonate anyone until the root is
//! rotated.

mod acceptor;
mod authority;
pub mod authorization;
mod caller_limiter;
mod connection;
mod connection_table;
mod credentials;
mod crypto;
mod current_certificate;
mod descriptors;
mod enrolment;
mod error;
mod isolation;
pub mod lineage;
mod name;
mod preamble;
mod proxy;
mod resolver;
mod revocation;
mod sealer;
mod security;
mod server_certificate;
mod token;
mod trust;

pub use acceptor::{Acceptor, Clients};
pub use authority::{CertificateAuthority, Rotation};
pub use caller_limiter::{CallerLimiter, CallerPermit};
pub use connection::{Caller, Connection, Peer, Socket};
pub use connection_table::{AdmittedSocket, ConnectionSlot};
pub use credentials::Credentials;
pub use descriptors::ConnectionBudget;
pub use enrolment::{AuditHook, CertificateIssuer, GrantHook, enrol, fetch_ca, rejoin, renew};
pub use error::{IdentityError, root_cause};
pub use isolation::{FAULT_DURATION_MAX, Fault, Isolation, Traffic};
pub use name::{Identity, Role};
pub use proxy::Proxy;
pub use sealer::Sealer;
pub use security::{Dial, Security, is_loopback};
pub use server_certificate::{ServerCertificate, ServerCertificateError};
pub use token::JoinToken;

/// The metadata key with which a master refuses the session of an agent that has no grant. Its value is the ID of the
/// master's Raft cluster.
pub const NO_GRANT_KEY: &str = "barque-no-grant";
