//! Tests unsigned requests and bytes that match no protocol.

use super::Fixture;
use chaos_tests::api::Api;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_invalid_aws_requests() {
    let fixture = Fixture::start().await;
    let wire = fixture.wire();
    let signed = wire.head("ListClusters", b"{}", "Content-Length: 2\r\n");
    let exchange = async |head: String| wire.exchange(&[head.as_bytes(), b"{}"].concat()).await;
    assert_eq!(exchange(signed.clone()).await.status, 200);
    let tamper = |from: &str, to: &str| signed.replace(from, to);
    let cases = [
        (tamper("Authorization: ", "X-Nothing: "), "MissingAuthenticationTokenException"),
        (tamper("AWS4-HMAC-SHA256 Credential=", "Basic "), "IncompleteSignatureException"),
        (tamper("/us-east-1/", "/eu-west-1/"), "InvalidSignatureException"),
        (tamper("Signature=", "Signature=0"), "InvalidSignatureException"),
        // The target is signed, so changing the operation invalidates the signature.
        (tamper("V20141113.ListClusters", "V20141113.DeleteCluster"), "InvalidSignatureException"),
        (tamper("X-Amz-Date: 2", "X-Amz-Date: 1"), "InvalidSignatureException"),
        (tamper("/ecs/aws4_request", "/dynamodb/aws4_request"), "UnknownOperationException"),
        (tamper("application/x-amz-json-1.1", "text/plain"), "InvalidSignatureException"),
    ];
    let mut mismatches = Vec::new();
    for (head, expected) in cases {
        let response = exchange(head.clone()).await;
        if response.status < 400 || response.error_type() != expected {
            mismatches.push(format!("{head}\nexpected {expected}, got {response:?}"));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
    let headers: String = (0..10_000).map(|number| format!("X-Header-{number}: x\r\n")).collect();
    for garbage in [
        b"GET / HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n".to_vec(),
        format!("POST / HTTP/1.1\r\nHost: x\r\n{headers}\r\n").into_bytes(),
        format!("POST /{} HTTP/1.1\r\nHost: x\r\n\r\n", "x".repeat(1 << 20)).into_bytes(),
    ] {
        assert!(wire.exchange(&garbage).await.status >= 400);
    }
    fixture.assert_healthy().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn garbage_closes_only_its_own_connection() {
    let fixture = Fixture::start().await;
    let file = fixture.installation.file();
    let garbage: [Vec<u8>; 5] = [
        (0..65_536_u32).map(|number| (number.wrapping_mul(2_654_435_761) >> 24) as u8).collect(),
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03".to_vec(),
        b"GET / HTTP/1.1\r\n\r\n".to_vec(),
        // The HTTP/2 preface, followed by a frame header with the maximum length.
        [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".as_slice(), &[0xff; 9]].concat(),
        b"\n".repeat(100_000),
    ];
    for master in &file.masters {
        for address in [&master.grpc, &master.aws, &master.raft] {
            for bytes in &garbage {
                let mut stream = TcpStream::connect(address.trim_start_matches("http://")).await.unwrap();
                let _ = stream.write_all(bytes).await;
                let _ = stream.shutdown().await;
                let mut response = Vec::new();
                let _ = stream.read_to_end(&mut response).await;
            }
        }
    }
    // Idle connections do not block other clients.
    let mut idle = Vec::new();
    for _ in 0..200 {
        idle.push(TcpStream::connect(file.masters[0].grpc.trim_start_matches("http://")).await.unwrap());
    }
    Api::first(&fixture.installation).status().await.unwrap();
    fixture.assert_healthy().await;
}
