//! Decides from the `.proto` files whether a call can be repeated.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use prost::Message;
use prost::encoding::{DecodeContext, decode_key, skip_field};
use prost_types::method_options::IdempotencyLevel;
use prost_types::{DescriptorProto, FileDescriptorSet, MethodDescriptorProto};
use std::collections::HashMap;
use std::sync::LazyLock;

const PACKAGE: &str = "barque.control.v1";
/// Size of the gRPC message prefix: a compression flag and a 4-byte length.
const PREFIX_BYTES: usize = 5;

/// The RPCs whose request is a single message, by path.
static METHODS: LazyLock<HashMap<String, Method>> = LazyLock::new(|| {
    let descriptors = FileDescriptorSet::decode(barque_proto::COMPACT_DESCRIPTORS)
        .expect("descriptors are generated at build time");

    let mut methods = HashMap::new();
    for file in descriptors.file.iter().filter(|file| file.package() == PACKAGE) {
        for service in &file.service {
            for method in service.method.iter().filter(|method| !method.client_streaming()) {
                let path = format!("/{PACKAGE}.{}/{}", service.name(), method.name());
                methods.insert(path, Method::new(method, &file.message_type));
            }
        }
    }
    methods
});

/// An RPC whose request is a single message.
pub(crate) struct Method {
    pub(crate) is_unary: bool,
    is_idempotent: bool,
    /// The numbers of the request's fields with these names.
    client_token: Option<u32>,
    expected_version: Option<u32>,
}

impl Method {
    /// Returns the RPC with this path, unless it is unknown or its request is a stream.
    pub(crate) fn find(path: &str) -> Option<&'static Self> {
        METHODS.get(path)
    }

    fn new(method: &MethodDescriptorProto, messages: &[DescriptorProto]) -> Self {
        let request_name = method.input_type().rsplit('.').next();
        let request = messages.iter().find(|message| Some(message.name()) == request_name);
        let number =
            |name| request?.field.iter().find(|field| field.name() == name)?.number().try_into().ok();

        let level = method.options.as_ref().map(|options| options.idempotency_level());
        Self {
            is_unary: !method.server_streaming(),
            is_idempotent: matches!(
                level,
                Some(IdempotencyLevel::NoSideEffects | IdempotencyLevel::Idempotent)
            ),
            client_token: number("client_token"),
            expected_version: number("expected_version"),
        }
    }

    /// Adds a client token to a request's body if it lacks one. Returns the body, and whether it can be sent twice.
    pub(crate) fn prepare(&self, body: Bytes) -> (Bytes, bool) {
        let Some(([0, ..], message)) = body.split_at_checked(PREFIX_BYTES) else { return (body, false) };

        match self.client_token {
            Some(number) if has_field(message, number) => (body, true),
            Some(number) => (with_token(message, number), true),
            None => {
                // After its own success, a conditional write would report a conflict with itself.
                let is_conditional = self.expected_version.is_some_and(|number| has_field(message, number));
                (body, self.is_idempotent && !is_conditional)
            }
        }
    }
}

fn has_field(mut message: &[u8], wanted: u32) -> bool {
    while message.has_remaining() {
        let Ok((number, wire_type)) = decode_key(&mut message) else { break };
        if number == wanted {
            return true;
        }
        if skip_field(wire_type, number, &mut message, DecodeContext::default()).is_err() {
            break;
        }
    }
    false
}

/// Returns the body of `message` with a random token in the field `number`.
fn with_token(message: &[u8], number: u32) -> Bytes {
    let mut field = Vec::new();
    prost::encoding::string::encode(number, &format!("{:032x}", rand::random::<u128>()), &mut field);

    let mut body = BytesMut::new();
    body.put_u8(0);
    body.put_u32(u32::try_from(message.len() + field.len()).unwrap_or(u32::MAX));
    body.put_slice(message);
    body.put_slice(&field);
    body.freeze()
}
