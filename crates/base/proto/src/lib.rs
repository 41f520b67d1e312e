//! Messages and services generated from `/proto`.
//!
//! **Invariants**
//! - Code is generated at build time from the `.proto` files alone; protoc is not required.
//! - Maps are ordered, so each value has exactly one encoding.
//!
//! **Not here**: conversion to model types (`barque-codec`), and any behaviour.

/// The encoded `FileDescriptorSet` of all files under `/proto`, for server reflection and tests.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// [`DESCRIPTORS`] without comments and source positions, which take most of the memory of a decoded set.
pub const COMPACT_DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/compact-descriptors.bin"));

/// Returns the `read_mask` of a list request that selects `paths`.
#[must_use]
pub fn read_mask(paths: &[&str]) -> prost_types::FieldMask {
    prost_types::FieldMask { paths: paths.iter().map(|path| (*path).to_owned()).collect() }
}

macro_rules! package {
    ($(#[$doc:meta])* $name:ident, $path:literal) => {
        $(#[$doc])*
        pub mod $name {
            #[allow(
                clippy::all,
                clippy::pedantic,
                clippy::wildcard_enum_match_arm,
                missing_docs,
                unreachable_pub,
                unused_qualifications,
                elided_lifetimes_in_paths,
                reason = "generated"
            )]
            pub mod v1 {
                tonic::include_proto!($path);
            }
        }
    };
}

package!(
    /// The agent protocol.
    agent, "barque.agent.v1"
);
package!(
    /// Backups.
    backup, "barque.backup.v1"
);
package!(
    /// The embedded blob store.
    blobs, "barque.blobs.v1"
);
package!(
    /// The native API.
    control, "barque.control.v1"
);
package!(
    /// Raft log entries.
    log, "barque.log.v1"
);
package!(
    /// Master-to-master RPCs other than Raft.
    peer, "barque.peer.v1"
);
package!(
    /// The Raft transport.
    raft, "barque.raft.v1"
);
package!(
    /// Snapshots.
    snapshot, "barque.snapshot.v1"
);
package!(
    /// ECS resource types.
    types, "barque.types.v1"
);
