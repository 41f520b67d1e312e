//! Messages and services generated from `/proto`.
//!
//! **Invariants**
//! - Generated at build time from the `.proto` files alone; no protoc is needed.
//! - Maps are ordered: one value has one encoding.
//!
//! **Not here**: what the messages mean to the model (`barque-codec`), and any behaviour.

/// Everything under `/proto`, as an encoded `FileDescriptorSet`: for server reflection and for tests.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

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
    /// The native API.
    control, "barque.control.v1"
);
package!(
    /// The log.
    log, "barque.log.v1"
);
package!(
    /// What masters say to each other beside Raft.
    peer, "barque.peer.v1"
);
package!(
    /// Raft's transport.
    raft, "barque.raft.v1"
);
package!(
    /// Snapshots.
    snapshot, "barque.snapshot.v1"
);
package!(
    /// The nouns of ECS.
    types, "barque.types.v1"
);
