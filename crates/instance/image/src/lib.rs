//! Images on this machine: a content-addressed store of configurations and unpacked layers.
//!
//! ```text
//! <root>/blobs/sha256/<hex>   image configurations
//! <root>/refs/<hex>.json      one per name: what it stands for
//! <root>/layers/<hex>/        one per unpacked layer, as overlayfs wants it
//! <root>/leases/<id>.json     who uses which layers
//! <root>/lock                 shared while something is added, exclusive while layers are collected
//! ```
//!
//! **Invariants**
//! - A layer's directory is there completely or not at all: it is unpacked beside, checked against its digest,
//!   synced and renamed. It never changes afterwards, so several agents of one machine may share a store.
//! - A layer is known by the digest of its unpacked bytes, and unpacked by itself: whatever images share it.
//! - A store is used by the user who made it: what a plain user can unpack differs from what root can.
//! - Nothing that an archive says leads outside of the layer's directory.
//! - A layer that a name or a lease of a living owner speaks of is never removed.
//! - The time of a name's record is when the image was asked for last.
//!
//! **Not here**: mounting layers (`oci`), when to pull (`barque-agent`).
//!
//! Map: `reference` names; `config` what an image says about its program; `layer` unpacking; `archive` `docker save` and
//! OCI archives; `registry` and `pull` registries; `build` images made on the spot; `store` the rest.

mod archive;
mod build;
mod config;
mod digest;
mod error;
mod layer;
mod pull;
pub mod reference;
mod registry;
mod store;

pub use build::{ImageFile, ImageRecipe};
pub use config::{ImageConfig, ProcessDefaults, RootFs};
pub use error::{ImageError, ReferenceError};
pub use pull::PullOptions;
pub use registry::{Proxies, Registries, RegistrySettings};
pub use store::{ImageStore, StoredImage};
