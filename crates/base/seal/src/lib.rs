//! Encryption at rest for log records and whole files, and management of their key.
//!
//! ```text
//! secret (key file or passphrase) --unwraps--> WrappedKey --> DataKey --> Sealer --> records
//!                                                                            '-----> files
//! ```
//!
//! **Invariants**
//! - Each data directory has one [`DataKey`]. Encryption keys are derived from it with a fresh salt for each
//!   process run and each file, and nonces are counters, so no key is used with the same nonce twice.
//! - A record is encrypted once, in the buffer where it was encoded ([`Sealer::seal`]).
//! - Sealed data starts with a magic number. Anything else is read as plaintext written before encryption was
//!   enabled.
//! - A record is bound to its location and a file is authenticated as a whole: moved, truncated or modified
//!   data fails to decrypt.
//!
//! The cipher is AES-256-GCM. A record is `"\0BS\x01" | salt (16) | number u64le | ciphertext | tag
//! (16)`. A file is `"BQSEAL\0\x01" | salt (16) | chunks`, where each chunk has 65536 bytes of ciphertext
//! (fewer in the last) and a tag (16).
//!
//! **Not here**: what to encrypt and where secrets come from (`barque`); secrets *within* the replicated
//! state (`barque-identity`). This crate protects against attackers who can read a disk; one who can write to
//! it can substitute plaintext.

mod error;
mod file;
mod key;
mod record;
mod wrapped;

pub use error::SealError;
pub use file::{ReadAt, SealedFile, SealedWriter};
pub use key::DataKey;
pub use record::{OVERHEAD_BYTES, Sealer};
pub use wrapped::WrappedKey;
