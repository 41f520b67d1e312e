//! What the middleware knows about each RPC, computed once.

use std::collections::HashMap;
use std::sync::LazyLock;

use prost_reflect::{DescriptorPool, MethodDescriptor};

use crate::access::{actions, mutating_action};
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
            actions: actions(&path),
            mutating_action: mutating_action(&path),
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
    /// The name in metrics and spans, such as `TaskService/RunTask`.
    pub(crate) name: String,
    pub(crate) descriptor: MethodDescriptor,
    /// The actions of which a call has at least one.
    pub(crate) actions: &'static [&'static str],
    /// Set if calls are recorded in the audit trail.
    pub(crate) mutating_action: Option<&'static str>,
    /// Whether the RPC streams in either direction.
    pub(crate) is_stream: bool,
    /// Set if the request has a `read_mask`.
    pub(crate) maskable: Option<Maskable>,
}

/// Returns the RPC with a path such as `/barque.control.v1.TaskService/RunTask`.
pub(crate) fn method(path: &str) -> Option<&'static Method> {
    METHODS.get(path)
}
