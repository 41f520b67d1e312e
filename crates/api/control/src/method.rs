//! What the middleware knows about each RPC, computed once.

use std::collections::HashMap;
use std::sync::LazyLock;

use barque_operations::access::Rule;
use prost_reflect::{DescriptorPool, MethodDescriptor};

use crate::access::rules;
use crate::read_mask::Maskable;

pub(crate) static DESCRIPTORS: LazyLock<DescriptorPool> = LazyLock::new(|| {
    DescriptorPool::decode(barque_proto::COMPACT_DESCRIPTORS)
        .expect("descriptors are generated at build time and verified by a test")
});

static METHODS: LazyLock<HashMap<String, Method>> = LazyLock::new(|| {
    let describe = |descriptor: MethodDescriptor| {
        let service = descriptor.parent_service();
        let path = format!("/{}/{}", service.full_name(), descriptor.name());
        let method = Method {
            name: format!("{}/{}", service.name(), descriptor.name()),
            rules: rules(&path),
            is_stream: descriptor.is_client_streaming() || descriptor.is_server_streaming(),
            maskable: Maskable::of(&descriptor),
            descriptor,
        };
        (path, method)
    };
    DESCRIPTORS.services().flat_map(|service| Vec::from_iter(service.methods())).map(describe).collect()
});

/// An RPC.
pub(crate) struct Method {
    /// The name in metrics and spans, such as `Tasks/RunTask`.
    pub(crate) name: String,
    pub(crate) descriptor: MethodDescriptor,
    /// `None` if the RPC is for administrators only.
    pub(crate) rules: Option<&'static [Rule]>,
    /// Whether the RPC streams in either direction.
    pub(crate) is_stream: bool,
    /// Set if the request has a `read_mask`.
    pub(crate) maskable: Option<Maskable>,
}

/// Returns the RPC with a path such as `/barque.control.v1.Tasks/RunTask`.
pub(crate) fn method(path: &str) -> Option<&'static Method> {
    METHODS.get(path)
}
