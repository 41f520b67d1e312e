use std::convert::Infallible;

use futures::{FutureExt, StreamExt, stream};
use tonic::Code;
use tower::ServiceExt;

use super::*;

const SESSION: &str = "/barque.agent.v1.AgentService/Session";

fn agent(number: u32) -> Caller {
    Caller::Authenticated(format!("agent/{number:032x}").parse().unwrap())
}

fn prefix(length: usize) -> Vec<u8> {
    [&[0], u32::try_from(length).unwrap().to_be_bytes().as_slice()].concat()
}

/// Returns the body that a service gets from a sender that stalls after `frames`.
async fn receive(layer: &IntakeLayer, caller: Caller, path: &str, frames: Vec<Vec<u8>>) -> Body {
    let frames = frames.into_iter().map(|frame| Ok::<_, Status>(Frame::data(Bytes::from(frame))));
    let body = Body::new(StreamBody::new(stream::iter(frames).chain(stream::pending())));
    let peer = Peer { address: None, caller, issued_at: None, expires_at: None };
    let request = Request::post(path).extension(peer).body(body).unwrap();

    let service = tower::service_fn(async |request: Request<Body>| Ok::<_, Infallible>(request.into_body()));
    layer.layer(service).oneshot(request).await.unwrap()
}

/// Returns the next message or the error, or `None` if the body is waiting for its sender.
fn poll(body: &mut Body) -> Option<Result<Bytes, Code>> {
    let frame = body.frame().now_or_never()?.unwrap();
    Some(frame.map(|frame| frame.into_data().unwrap()).map_err(|status| status.code()))
}

#[tokio::test]
async fn passes_on_whole_messages_however_they_are_split() {
    let messages = [[prefix(3), vec![1, 2, 3]].concat(), prefix(0), [prefix(1), vec![4]].concat()];

    for frame_bytes in 1..20 {
        let frames = messages.concat().chunks(frame_bytes).map(<[u8]>::to_vec).collect();
        let mut body = receive(&IntakeLayer::default(), agent(1), SESSION, frames).await;

        for message in &messages {
            assert_eq!(poll(&mut body), Some(Ok(message.clone().into())));
        }
        assert_eq!(poll(&mut body), None);
    }
}

#[tokio::test]
async fn anonymous_caller_cannot_start_a_large_message() {
    let frames = vec![prefix(ANONYMOUS_BYTES_MAX + 1)];
    let mut body = receive(&IntakeLayer::default(), Caller::Anonymous, "/any", frames).await;

    assert_eq!(poll(&mut body), Some(Err(Code::OutOfRange)));
}

#[tokio::test]
async fn unfinished_messages_are_evicted_for_another_sender() {
    let layer = IntakeLayer::default();
    let start = async |number, length| receive(&layer, agent(number), SESSION, vec![prefix(length)]).await;

    let mut stalled = Vec::new();
    for number in 0..8 {
        stalled.push(start(number, SENDER_BYTES_MAX).await);
    }
    assert!(stalled.iter_mut().all(|body| poll(body).is_none()));
    assert_eq!(poll(&mut start(0, 1).await), Some(Err(Code::ResourceExhausted)));

    assert_eq!(poll(&mut start(8, 1).await), None);
    assert_eq!(stalled.iter_mut().filter_map(poll).collect::<Vec<_>>(), [Err(Code::ResourceExhausted)]);
}

#[tokio::test]
async fn message_of_empty_elements_is_not_decoded() {
    let elements = [0x0a, 0].repeat(100_000);
    // A field of one byte, which is the key of a nested field that has all the elements.
    let overrun = [[0x0a, 1, 0x0a, 0xc7, 0x9a, 0x0c].as_slice(), &elements].concat();

    for path in [SESSION, "/service.without.Descriptor/Call"] {
        for message in [&elements, &overrun] {
            let frames = vec![prefix(message.len()), message.clone()];
            let mut body = receive(&IntakeLayer::default(), agent(1), path, frames).await;

            assert_eq!(poll(&mut body), Some(Err(Code::InvalidArgument)));
        }
    }
}

#[tokio::test]
async fn roles_behind_one_agent_have_their_own_shares() {
    let layer = IntakeLayer::default();
    let start = async |role: &str, length| {
        let frames = stream::iter([Ok::<_, Status>(Frame::data(Bytes::from(prefix(length))))]);
        let peer = Peer { address: None, caller: agent(1), issued_at: None, expires_at: None };
        let request =
            Request::post("/barque.control.v1.TaskService/RunTask").header("authorization", "Bearer token");
        let request = request
            .extension(peer)
            .body(Body::new(StreamBody::new(frames.chain(stream::pending()))))
            .unwrap();

        let guard = tower::service_fn(async |request: Request<Body>| {
            request.extensions().get::<SignerCell>().unwrap().0.get_or_init(|| role.to_owned());
            Ok::<_, Infallible>(request.into_body())
        });
        layer.layer(guard).oneshot(request).await.unwrap()
    };

    let mut stalled = start("role/a", SENDER_BYTES_MAX).await;
    assert_eq!(poll(&mut stalled), None);
    assert_eq!(poll(&mut start("role/a", 1).await), Some(Err(Code::ResourceExhausted)));
    assert_eq!(poll(&mut start("role/b", 1).await), None);
}
