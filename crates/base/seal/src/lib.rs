//! Encryption of what lies on disks: records of a log, whole files, and the key that opens both.
//!
//! ```text
//! secret (a file, or what somebody types) --opens--> WrappedKey --> DataKey --> Sealer --> records
//!                                                                                  '-----> files
//! ```
//!
//! **Invariants**
//! - One [`DataKey`] for each owner of a disk. What encrypts is derived from it with a salt that is drawn anew for each run of a
//!   process and for each file, and counts from there: no key ever meets one number twice.
//! - A record is encrypted where it was encoded, once and without another copy ([`Sealer::seal`]).
//! - What is sealed says so in its first bytes. Everything else is taken for what it is: it was written before there was a key.
//! - A record is read only where it was written, a file only as a whole: what was moved, cut or changed does not open.
//!
//! The cipher is AES-256-GCM. A record is `"\0BS\x01" | salt (16) | number u64le | ciphertext | tag (16)`, a file
//! `"BQSEAL\0\x01" | salt (16) | chunks`, each chunk 65536 bytes of text (the last one fewer) and a tag (16).
//!
//! **Not here**: what is encrypted, where secrets come from (`barque`); secrets *within* the state, which no master may read off
//! another's disk (`barque-identity`). Whoever can write to a disk can put something unencrypted there: this is against readers.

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
