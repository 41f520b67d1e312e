//! Assembles images and indexes for the test registry.

use std::collections::BTreeMap;
use std::io::Write as _;

use serde_json::{Value, json};

use crate::registry::{Registry, digest};

/// The media types of a manifest format.
pub(super) struct Format {
    index: &'static str,
    manifest: &'static str,
    config: &'static str,
    layer: &'static str,
}

pub(super) const DOCKER: Format = Format {
    index: "application/vnd.docker.distribution.manifest.list.v2+json",
    manifest: "application/vnd.docker.distribution.manifest.v2+json",
    config: "application/vnd.docker.container.image.v1+json",
    layer: "application/vnd.docker.image.rootfs.diff.tar.gzip",
};
pub(super) const OCI: Format = Format {
    index: "application/vnd.oci.image.index.v1+json",
    manifest: "application/vnd.oci.image.manifest.v1+json",
    config: "application/vnd.oci.image.config.v1+json",
    layer: "application/vnd.oci.image.layer.v1.tar+gzip",
};

/// A function that compresses a layer. Both runtimes detect the compression from the data.
pub(super) type Compress = fn(&[u8]) -> Vec<u8>;

pub(super) fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).expect("write to memory");
    encoder.finish().expect("write to memory")
}

pub(super) fn gzip_members(bytes: &[u8]) -> Vec<u8> {
    bytes.chunks(3000).flat_map(gzip).collect()
}

pub(super) fn zstd(bytes: &[u8]) -> Vec<u8> {
    zstd::encode_all(bytes, 1).expect("write to memory")
}

/// Compresses as `pzstd` does, with a skippable frame before each frame.
pub(super) fn zstd_frames(bytes: &[u8]) -> Vec<u8> {
    let skippable = b"\x50\x2a\x4d\x18\x04\0\0\0skip";
    bytes.chunks(3000).flat_map(|chunk| [skippable.to_vec(), zstd(chunk)].concat()).collect()
}

/// The blobs and manifests of a repository, by path.
#[derive(Default)]
pub(super) struct Repository(BTreeMap<String, Vec<u8>>);

impl Repository {
    /// Adds an image and returns the descriptor of its manifest.
    pub(super) fn image(
        &mut self,
        format: &Format,
        mut config: Value,
        layers: &[(Vec<u8>, Compress)],
    ) -> Value {
        let diff_ids: Vec<String> = layers.iter().map(|(layer, _)| digest(layer)).collect();
        config["rootfs"] = json!({ "type": "layers", "diff_ids": diff_ids });
        let config = self.add("blobs", format.config, config.to_string().into());
        let layers: Vec<Value> =
            layers.iter().map(|(layer, compress)| self.add("blobs", format.layer, compress(layer))).collect();
        let manifest =
            json!({ "schemaVersion": 2, "mediaType": format.manifest, "config": config, "layers": layers });
        self.add("manifests", format.manifest, manifest.to_string().into())
    }

    /// Adds an index and returns its descriptor.
    pub(super) fn index(&mut self, format: &Format, manifests: &[Value]) -> Value {
        let index = json!({ "schemaVersion": 2, "mediaType": format.index, "manifests": manifests });
        self.add("manifests", format.index, index.to_string().into())
    }

    pub(super) fn tag(&mut self, tag: &str, descriptor: &Value) {
        let document =
            self.0[&format!("manifests/{}", descriptor["digest"].as_str().expect("a digest"))].clone();
        self.0.insert(format!("manifests/{tag}"), document);
    }

    pub(super) async fn serve(self) -> Registry {
        Registry::serve(self.0).await
    }

    fn add(&mut self, kind: &str, media_type: &str, bytes: Vec<u8>) -> Value {
        let descriptor = json!({ "mediaType": media_type, "digest": digest(&bytes), "size": bytes.len() });
        self.0.insert(format!("{kind}/{}", digest(&bytes)), bytes);
        descriptor
    }
}
