//! Who a process is, and whom it trusts: the certificates of masters, agents and operators, and TLS on every port.
//!
//! ```text
//! authority.pem (all masters) --issues--> masters, to themselves, every half day
//!                             '-makes--> join tokens --> agents: a certificate for one instance, of a day, renewed twice a day
//!                             '-issues--> operators: a file for `barque` and other gRPC clients
//! ```
//!
//! **Invariants**
//! - One authority, one installation: whoever trusts it trusts nobody else, whatever the machine trusts.
//! - A root of the authority gives way to another one while everybody works on ([`Authority::rotate`]); what it signed ends with it.
//! - A certificate says what its owner is ([`Role`]) and who. An agent cannot pass for a master, nor for another instance.
//! - What may be called by whom is one table ([`gate`]); what it does not name is refused.
//! - Private keys stay on the machine that made them: an agent sends a signing request.
//! - Without an authority there is no TLS, and then a process listens and connects on loopback only ([`is_loopback`]).
//! - What masters keep of others' secrets is encrypted ([`Sealer`]) before it goes into the log.
//! - Whoever connects has to speak soon. Each port has a share of the limit on open files ([`ConnectionBudget`]); a full port closes
//!   unauthenticated connections to make room.
//! - A certificate that has expired opens nothing; that of an agent gets it a new one for some weeks more, if it was not revoked.
//! - A revoked certificate opens no connection, and ends those that it has opened ([`Security::revoke`]).
//! - Only web clients may be shown a certificate of somebody else's authority ([`ServerCertificate`]): they show none themselves.
//!
//! **Not here**: the keys of AWS clients and the list of revocations (`barque-state`), what an operator may do
//! (`barque-operations`). A stolen master had the authority, and can be everybody: only a new root ends that.

mod acceptor;
mod authority;
mod connection;
mod connection_table;
mod credentials;
mod crypto;
mod current;
mod descriptors;
mod enrolment;
mod error;
pub mod gate;
mod greeting;
mod name;
mod places;
mod resolver;
mod revocation;
mod sealer;
mod security;
mod server_certificate;
mod token;
mod trust;

pub use acceptor::{Acceptor, Clients};
pub use authority::{Authority, Rotation};
pub use connection::{Caller, Connection, Peer, Socket};
pub use connection_table::{AdmittedSocket, ConnectionSlot};
pub use credentials::Credentials;
pub use descriptors::ConnectionBudget;
pub use enrolment::{CertificateIssuer, Witness, ask_for_authority, enrol, renew};
pub use error::{IdentityError, root_cause};
pub use name::{Identity, Role};
pub use places::{Place, Places};
pub use sealer::Sealer;
pub use security::{Dial, Security, is_loopback};
pub use server_certificate::{ServerCertificate, ServerCertificateError};
pub use token::JoinToken;
