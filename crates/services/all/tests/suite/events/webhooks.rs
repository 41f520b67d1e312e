//! API destinations.

use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;

use super::{Fixture, ROLE};

/// Creates a rule for the source `shop` that calls a new listener.
async fn add_webhook(fixture: &Fixture, name: &str, origin: &str) -> TcpListener {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let auth = json!({"ApiKeyAuthParameters": {"ApiKeyName": "x-key", "ApiKeyValue": "hunter2"}});
    let connection = json!({"Name": name, "AuthorizationType": "API_KEY", "AuthParameters": auth});
    let destination = json!({
        "Name": name,
        "ConnectionArn": fixture.ok("events:CreateConnection", connection).await["ConnectionArn"],
        "InvocationEndpoint": format!("{origin}:{}/orders/*", listener.local_addr().unwrap().port()),
        "HttpMethod": "POST",
    });
    let target = json!({
        "Arn": fixture.ok("events:CreateApiDestination", destination).await["ApiDestinationArn"],
        "RoleArn": ROLE,
        "HttpParameters": {"PathParameterValues": ["$.detail.id"]},
        "InputTransformer": {"InputPathsMap": {"id": "$.detail.id"}, "InputTemplate": r#"{"text":"order <id>"}"#},
    });
    fixture.add_rule(name, json!({"source": ["shop"]}), target).await;
    listener
}

pub(crate) async fn respond(listener: &TcpListener, head: &str) -> String {
    let mut stream = listener.accept().await.unwrap().0;
    let mut request = Vec::new();
    while !request.ends_with(b"}") {
        assert_ne!(stream.read_buf(&mut request).await.unwrap(), 0);
    }
    let response = format!("HTTP/1.1 {head}\r\nconnection: close\r\ncontent-length: 0\r\n\r\n");
    stream.write_all(response.as_bytes()).await.unwrap();
    String::from_utf8(request).unwrap()
}

#[tokio::test]
async fn retries_without_following_redirects_while_another_webhook_hangs() {
    let fixture = Fixture::start().await;
    barque_services::allow_api_destination_networks(
        &fixture.master.operations,
        vec!["127.0.0.0/8".parse().unwrap()],
    );
    let _dead = add_webhook(&fixture, "dead", "http://127.0.0.1").await;
    let live = add_webhook(&fixture, "live", "http://localhost").await;
    fixture.put_event("shop", json!({"id": "a/\"b"})).await;
    let request = respond(&live, "503 Service Unavailable").await;
    assert!(request.starts_with("POST /orders/a%2F%22b ") && request.contains("x-key: hunter2"), "{request}");
    assert!(request.ends_with(r#"{"text":"order a/\"b"}"#), "{request}");
    let is_untried = |delivery: &serde_json::Value| delivery.get("failureCount").is_none();
    assert!(fixture.rows("events:delivery").iter().any(is_untried), "the dead webhook was awaited");
    assert_eq!(respond(&live, "307 Temporary Redirect\r\nlocation: /elsewhere").await, request);
    fixture.until("the redirect fails the delivery", || fixture.rows("events:delivery").len() == 1).await;
    let described = fixture.ok("events:DescribeConnection", json!({"Name": "live"})).await;
    assert!(!format!("{described}{:?}", fixture.rows("events:connection")).contains("hunter2"));
}

#[tokio::test]
async fn loopback_and_metadata_addresses_are_refused_by_default() {
    let fixture = Fixture::start().await;
    let origins = [
        "https://127.0.0.1",
        "https://localhost",
        "https://169.254.169.254",
        "https://2130706433",
        "http://10.0.0.1",
    ];
    for (index, origin) in origins.into_iter().enumerate() {
        add_webhook(&fixture, &format!("hook-{index}"), origin).await;
    }
    fixture.put_event("shop", json!({"id": "1"})).await;
    let refused = || {
        fixture
            .rows("events:target-status")
            .iter()
            .filter(|status| status.to_string().contains("api_destination_networks"))
            .count()
    };
    fixture.until("all are refused", || refused() == origins.len()).await;
    assert_eq!(fixture.rows("events:delivery").len(), 0);
}

#[tokio::test]
async fn changing_an_endpoint_requires_permission_on_its_connection() {
    let fixture = Fixture::start().await;
    add_webhook(&fixture, "chat", "https://chat.example").await;
    let destinations = "arn:aws:events:*:*:api-destination/*";
    let user = fixture
        .master
        .user("ann", &[json!({"Effect": "Allow", "Action": "events:*", "Resource": destinations})])
        .await;
    let update = |input| fixture.master.call_as(&user, "events:UpdateApiDestination", input);
    update(json!({"Name": "chat", "Description": "Orders"})).await.unwrap();
    let denied =
        update(json!({"Name": "chat", "InvocationEndpoint": "https://other.example"})).await.unwrap_err();
    assert!(denied.message.contains("connection/chat"), "{denied}");
}
