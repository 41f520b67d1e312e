//! Tests malformed gRPC messages and messages with extreme values in every field.

use super::Fixture;
use barque_proto::DESCRIPTORS;
use bytes::{Buf, BufMut, Bytes};
use chaos_tests::api::Api;
use prost::Message;
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind, MapKey, MessageDescriptor, MethodDescriptor, Value,
};
use std::time::Duration;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};
use tonic::{Code, Status};
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

/// Timeout for calls that should be rejected. Some of these calls would otherwise never end.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);

/// Codec that passes bytes through unchanged, to imitate a broken client.
#[derive(Debug, Clone, Copy, Default)]
struct RawCodec;

impl Codec for RawCodec {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Self;
    type Decoder = Self;
    fn encoder(&mut self) -> Self {
        Self
    }
    fn decoder(&mut self) -> Self {
        Self
    }
}

impl Encoder for RawCodec {
    type Item = Bytes;
    type Error = Status;
    fn encode(&mut self, item: Bytes, to: &mut EncodeBuf<'_>) -> Result<(), Status> {
        to.put(item);
        Ok(())
    }
}

impl Decoder for RawCodec {
    type Item = Bytes;
    type Error = Status;
    fn decode(&mut self, from: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(from.copy_to_bytes(from.remaining())))
    }
}

/// Calls a method with one message and reads the first response.
pub(super) async fn call(api: &Api, path: &str, message: Vec<u8>, timeout: Duration) -> Result<(), Status> {
    let mut client = tonic::client::Grpc::new(api.channel()).max_decoding_message_size(64 << 20);
    client.ready().await.map_err(|error| Status::unavailable(error.to_string()))?;
    let mut request = tonic::Request::new(tokio_stream::iter([Bytes::from(message)]));
    request.set_timeout(timeout);
    let response = async {
        let mut responses = client.streaming(request, path.parse().unwrap(), RawCodec).await?.into_inner();
        responses.message().await.map(|_| ())
    };
    // The request timeout does not end an open stream, and a watch may have nothing to send.
    let timed_out = |_| Err(Status::deadline_exceeded("the stream opened but sent no message"));
    tokio::time::timeout(timeout * 2, response).await.unwrap_or_else(timed_out)
}

/// Returns a message with every field set to an extreme value, using `text` for strings.
fn extreme(descriptor: &MessageDescriptor, depth: usize, text: &str) -> DynamicMessage {
    let mut message = DynamicMessage::new(descriptor.clone());
    for field in descriptor.fields() {
        let Some(value) = extreme_value(&field, depth, text) else { continue };
        let value = if field.is_map() {
            Value::Map([(map_key(&field, text), map_value(&field, depth, text))].into())
        } else if field.is_list() {
            Value::List(vec![value; 3])
        } else {
            value
        };
        message.set_field(&field, value);
    }
    message
}

/// All map keys in the API are strings or 64-bit integers.
fn map_key(field: &FieldDescriptor, text: &str) -> MapKey {
    let key = field.kind().as_message().unwrap().map_entry_key_field().kind();
    if key == Kind::String { MapKey::String(text.into()) } else { MapKey::U64(u64::MAX) }
}

fn map_value(field: &FieldDescriptor, depth: usize, text: &str) -> Value {
    let kind = field.kind();
    let entry = kind.as_message().unwrap();
    extreme_value(&entry.map_entry_value_field(), depth, text).unwrap_or(Value::String(text.into()))
}

fn extreme_value(field: &FieldDescriptor, depth: usize, text: &str) -> Option<Value> {
    Some(match field.kind() {
        Kind::Double => Value::F64(f64::NAN),
        Kind::Float => Value::F32(f32::NAN),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(i32::MIN),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(i64::MIN),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(u32::MAX),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(u64::MAX),
        Kind::Bool => Value::Bool(true),
        Kind::String => Value::String(text.into()),
        Kind::Bytes => Value::Bytes(Bytes::from(vec![0xff; 16])),
        Kind::Enum(_) => Value::EnumNumber(i32::MAX),
        Kind::Message(_) if depth == 0 => return None,
        Kind::Message(inner) => Value::Message(extreme(&inner, depth - 1, text)),
    })
}

/// A method that a master serves.
#[derive(Debug)]
pub(super) struct Method {
    /// Full path, such as `/barque.control.v1.TaskService/RunTask`.
    pub(super) path: String,
    pub(super) input: MessageDescriptor,
}

impl Method {
    /// Returns the path without the package, such as `TaskService/RunTask`.
    pub(super) fn short_name(&self) -> &str {
        self.path.rsplit_once('.').unwrap().1
    }
}

async fn reflect(api: &Api, message: MessageRequest) -> MessageResponse {
    let request = ServerReflectionRequest { host: String::new(), message_request: Some(message) };
    let mut client = ServerReflectionClient::new(api.channel());
    let responses = client.server_reflection_info(tokio_stream::iter([request])).await.unwrap();
    responses.into_inner().message().await.unwrap().unwrap().message_response.unwrap()
}

/// Lists the master's public methods through server reflection.
pub(super) async fn methods(api: &Api) -> Vec<Method> {
    let listed = reflect(api, MessageRequest::ListServices(String::new())).await;
    let MessageResponse::ListServicesResponse(listed) = listed else { panic!("{listed:?}") };
    let mut pool = DescriptorPool::decode(DESCRIPTORS).unwrap();
    let mut methods = Vec::new();
    for name in listed.service.into_iter().map(|service| service.name) {
        if pool.get_service_by_name(&name).is_none() {
            let descriptors = reflect(api, MessageRequest::FileContainingSymbol(name.clone())).await;
            let MessageResponse::FileDescriptorResponse(descriptors) = descriptors else {
                panic!("{name}: {descriptors:?}")
            };
            for file in descriptors.file_descriptor_proto {
                pool.decode_file_descriptor_proto(file.as_slice()).unwrap();
            }
        }
        let service = pool.get_service_by_name(&name).unwrap();
        methods.extend(
            service
                .methods()
                .map(|method| Method { path: format!("/{name}/{}", method.name()), input: method.input() }),
        );
    }
    assert!(methods.len() > 90, "{methods:?}");
    methods
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_grpc_method_rejects_malformed_messages() {
    let fixture = Fixture::start().await;
    let api = Api::first(&fixture.installation);
    let state = fixture.state().await;
    let long = "ä\u{0}\u{202e}/../".repeat(1000);
    for Method { path, input } in methods(&api).await {
        // Invalid protobuf, an incorrect length, and an unterminated group.
        for bytes in [vec![0xff; 100], vec![0x0a, 0xff, 0xff, 0xff, 0xff, 0x0f], vec![0x0b; 1000]] {
            let rejection = call(&api, &path, bytes, SHORT_TIMEOUT).await.expect_err(&path);
            // tonic reports undecodable messages as `Internal`.
            assert!(
                [Code::Internal, Code::InvalidArgument].contains(&rejection.code()),
                "{path}: {rejection:?}"
            );
        }
        let huge = call(&api, &path, vec![0; 16 << 20], SHORT_TIMEOUT).await.expect_err(&path);
        assert!([Code::OutOfRange, Code::ResourceExhausted].contains(&huge.code()), "{path}: {huge:?}");
        for text in [long.as_str(), "-", "0123456789abcdef0123456789abcdef", "127.0.0.1:0", ""] {
            // These are valid without a name: they create the default cluster, or transfer leadership to the
            // most up-to-date master.
            if text.is_empty() && (path.ends_with("/CreateCluster") || path.ends_with("/TransferLeadership"))
            {
                continue;
            }
            let message = extreme(&input, 6, text).encode_to_vec();
            if let Err(status) = call(&api, &path, message, SHORT_TIMEOUT).await {
                assert!(![Code::Unknown, Code::DataLoss].contains(&status.code()), "{path}: {status:?}");
                assert!(!status.message().contains("panicked"), "{path}: {status:?}");
            }
        }
    }
    let unknown =
        call(&api, "/barque.control.v1.TaskService/Nothing", Vec::new(), SHORT_TIMEOUT).await.unwrap_err();
    assert_eq!(unknown.code(), Code::Unimplemented);
    assert_eq!(fixture.state().await, state, "nothing was applied");
    fixture.assert_healthy().await;
}

/// Sends the same input to the internal agent and master services. Invalid sessions must end without harming
/// the masters.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn internal_services_reject_malformed_messages() {
    let fixture = Fixture::start().await;
    let api = Api::first(&fixture.installation);
    let raft = Api::new(&fixture.installation.file().masters[0].raft);
    let mut count = 0;
    for package in ["barque.agent.v1", "barque.peer.v1", "barque.raft.v1"] {
        for Method { path, input } in methods_of(package) {
            // Raft has its own port and accepts only callers that present the cluster ID.
            let is_raft = package == "barque.raft.v1";
            let api = if is_raft { &raft } else { &api };
            for bytes in [vec![0xff; 100], vec![0x0a, 0xff, 0xff, 0xff, 0xff, 0x0f]] {
                call(api, &path, bytes, SHORT_TIMEOUT).await.expect_err(&path);
            }
            for text in ["x".repeat(10_000).as_str(), "default", ""] {
                let response =
                    call(api, &path, extreme(&input, 6, text).encode_to_vec(), SHORT_TIMEOUT).await;
                let is_rejected = response.is_err_and(|status| status.code() == Code::FailedPrecondition);
                assert!(is_rejected || !is_raft, "{path} accepted a caller from outside the cluster");
            }
            count += 1;
        }
    }
    assert!(count >= 16, "{count}");
    fixture.assert_healthy().await;
}

fn methods_of(package: &str) -> Vec<Method> {
    let pool = DescriptorPool::decode(DESCRIPTORS).unwrap();
    let services = pool.services().filter(|service| service.package_name() == package);
    let methods = services.flat_map(|service| service.methods().collect::<Vec<_>>());
    let path =
        |method: &MethodDescriptor| format!("/{}/{}", method.parent_service().full_name(), method.name());
    methods.map(|method| Method { path: path(&method), input: method.input() }).collect()
}
