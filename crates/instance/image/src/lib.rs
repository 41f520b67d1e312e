//! The local image store: content-addressed configurations and unpacked layers.
//!
//! ```text
//! <root>/blobs/sha256/<hex>   image configurations
//! <root>/refs/<hex>.json      one record per image reference
//! <root>/layers/<hex>/        one directory per unpacked layer, in overlayfs format
//! <root>/leases/<id>.json     layers in use, per owner
//! <root>/lock                 shared while adding, exclusive during garbage collection
//! ```
//!
//! **Invariants**
//! - A layer directory appears atomically: it is unpacked in a private staging directory while it downloads,
//!   verified against its digest, synced and renamed. It is immutable afterwards, so several agents on one host
//!   may share a store.
//! - A layer is identified by the digest of its uncompressed content and is unpacked independently of the
//!   images that share it.
//! - Only the user who created a store may use it, because root and unprivileged users unpack layers
//!   differently.
//! - No archive entry can escape the layer's directory.
//! - A layer is never removed while an image reference or a live owner's lease refers to it.
//! - The modification time of a reference record is the time at which the image was last used.
//!
//! **Not here**: mounting layers (`oci`), deciding when to pull (`barque-agent`).
//!
//! Modules: `reference` parses image references; `config` parses image configurations; `layer` unpacks
//! layers; `archive` loads `docker save` and OCI archives and prepares them for a push; `registry` and `pull`
//! access registries; `build` builds images locally; `platform` selects a manifest from an index; `store` manages
//! the files; `copy` populates volumes; `metadata` sets owners, permissions, timestamps and extended attributes;
//! `pipe` connects the threads that decompress and unpack.

mod archive;
mod build;
mod config;
mod copy;
mod digest;
mod error;
mod layer;
mod metadata;
mod pipe;
mod platform;
mod pull;
pub mod reference;
mod registry;
mod store;

pub use archive::export::{Export, ExportedManifest};
pub use barque_outbound::Proxies;
pub use build::{ImageFile, ImageRecipe};
pub use config::{ImageConfig, ProcessDefaults, RootFs};
pub use copy::copy_directory;
pub use error::{ImageError, ReferenceError};
pub use pull::PullOptions;
pub use registry::{Registries, RegistrySettings};
pub use store::{ImageStore, StoredImage};
