//! Tests malformed and oversized request bodies.

use super::{Fixture, operations};
use chaos_tests::{processes, report, wire};
use tokio::io::AsyncWriteExt;

/// Returns `{"a":{"a":...}}` nested `depth` levels deep.
fn nested(depth: usize) -> Vec<u8> {
    [r#"{"a":"#.repeat(depth), "1".into(), "}".repeat(depth)].concat().into_bytes()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_malformed_bodies_for_every_operation() {
    let fixture = Fixture::start().await;
    let wire = fixture.wire();
    let state = fixture.state().await;
    let index = fixture.log_index().await;
    let bodies: [&[u8]; 12] = [
        b"{",
        b"[]",
        b"null",
        b"42",
        b"\"text\"",
        b"{\"cluster\":",
        b"{'cluster':'x'}",
        b"{} {}",
        b"{\"cluster\":\"\xff\xfe\"}",
        b"{\"cluster\":\"\\ud800\"}",
        &[0; 64],
        &nested(100_000),
    ];
    for operation in operations::served().iter().map(|operation| operation.name) {
        for body in bodies {
            let response = wire.call(operation, body).await;
            let preview = String::from_utf8_lossy(&body[..body.len().min(40)]).into_owned();
            assert_eq!(
                (response.status, response.error_type()),
                (400, "SerializationException"),
                "{operation} {preview}"
            );
        }
    }
    for operation in ["", "RunTasks", "runTask", "RunTask.RunTask", "../RunTask", &"x".repeat(10_000)] {
        let response = wire.call(operation, b"{}").await;
        assert_eq!(
            (response.status, response.error_type()),
            (400, "UnknownOperationException"),
            "{operation:.20}"
        );
    }
    assert_eq!(fixture.log_index().await, index, "nothing was proposed");
    assert_eq!(fixture.state().await, state);
    fixture.assert_healthy().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_oversized_bodies_early() {
    let fixture = Fixture::start().await;
    let wire = fixture.wire();
    let state = fixture.state().await;
    // The body is declared but never sent. The response must not wait for it.
    let declared = wire.head("CreateCluster", b"", "Content-Length: 1073741824\r\n");
    let response = wire.exchange(declared.as_bytes()).await;
    assert_eq!((response.status, response.error_type()), (413, "RequestEntityTooLargeException"));
    // A declared length that overflows 64 bits.
    let overflowing = wire.head("CreateCluster", b"", "Content-Length: 99999999999999999999999\r\n");
    assert!(wire.exchange(overflowing.as_bytes()).await.status >= 400);
    // An endless chunked body must be cut off soon after the limit.
    let head = wire.head("CreateCluster", b"", "Transfer-Encoding: chunked\r\n");
    let mut stream = wire.connect().await;
    stream.write_all(head.as_bytes()).await.unwrap();
    let chunk = [format!("{:x}\r\n", 64 << 10).as_bytes(), &[b' '; 64 << 10], b"\r\n"].concat();
    let mut sent_bytes = 0;
    while sent_bytes < 1 << 30 && stream.write_all(&chunk).await.is_ok() {
        sent_bytes += chunk.len();
    }
    // Socket buffers on both sides add to the master's limit.
    assert!(sent_bytes < 64 << 20, "{sent_bytes} bytes were accepted");
    report::print(&format!("figure: an endless body is cut off after {} KiB", sent_bytes >> 10));
    // Request smuggling: two conflicting body lengths.
    let both = wire.head("CreateCluster", b"{}", "Content-Length: 2\r\nTransfer-Encoding: chunked\r\n");
    assert!(wire.exchange(&[both.as_bytes(), b"0\r\n\r\n"].concat()).await.status >= 400);
    let resident = processes::resident_kib(fixture.pids[0]);
    assert!(resident < 512 << 10, "the master uses {resident} KiB");
    assert_eq!(fixture.state().await, state, "nothing was applied");
    fixture.assert_healthy().await;
}

/// Clients that send their requests slowly do not block other clients.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn slow_clients_do_not_block_others() {
    let fixture = Fixture::start().await;
    let wire = fixture.wire();
    let head = wire.head("ListClusters", b"{}", "Content-Length: 2\r\n");
    let mut slow = Vec::new();
    for _ in 0..100 {
        let mut stream = wire.connect().await;
        stream.write_all(&head.as_bytes()[..head.len() / 2]).await.unwrap();
        slow.push(stream);
    }
    assert_eq!(wire.call("ListClusters", b"{}").await.status, 200);
    for stream in &mut slow {
        stream.write_all(&head.as_bytes()[head.len() / 2..]).await.unwrap();
        stream.write_all(b"{}").await.unwrap();
        assert_eq!(wire::read_response(stream).await.status, 200, "slow clients are still served");
    }
    fixture.assert_healthy().await;
}
