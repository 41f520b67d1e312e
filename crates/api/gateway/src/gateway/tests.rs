//! Tests of the endpoint with requests signed by botocore, and with malformed requests.

mod routing;
mod signatures;

use std::time::Duration;

use axum::body::Body;
use barque_test_support::aws::{recorded_at, send, send_formatted, signed, signed_as};
use expect_test::expect;
use http::Request;
use proptest::prelude::*;

use crate::limits::Limits;
use crate::testing::{Recorded, gateway, recorded};

async fn respond_to(recorded: &Recorded) -> String {
    send_formatted(gateway(recorded_at(), Limits::default()).router(), recorded.request()).await
}

#[tokio::test]
async fn accepts_requests_signed_by_botocore() {
    let check = async |name: &str, expected: expect_test::Expect| {
        expected.assert_eq(&respond_to(&recorded(name)).await);
    };
    check(
        "list-clusters",
        expect![[r#"200 {"caller":"arn:aws:iam::123456789012:root","input":{},"operation":"ListClusters"}"#]],
    )
    .await;
    check("list-clusters-page", expect![[r#"200 {"caller":"arn:aws:iam::123456789012:root","input":{"maxResults":2,"nextToken":"a+b/c="},"operation":"ListClusters"}"#]]).await;
    check("create-cluster-unicode", expect![[r#"200 {"caller":"arn:aws:iam::123456789012:root","input":{"clusterName":"prod","tags":[{"key":"Käufer","value":"größe / 100 % + ü"}]},"operation":"CreateCluster"}"#]]).await;
    check("run-task-with-token", expect![[r#"200 {"caller":"arn:aws:iam::123456789012:root","input":{"clientToken":"00000000-0000-4000-8000-000000000001","count":2,"taskDefinition":"web:1"},"operation":"RunTask"}"#]]).await;
    check("describe-services", expect![[r#"200 {"caller":"arn:aws:iam::123456789012:root","input":{"services":["a","b"]},"operation":"DescribeServices"}"#]]).await;
    check("register-task-definition", expect![[r#"200 {"caller":"arn:aws:iam::123456789012:root","input":{"containerDefinitions":[{"command":["sh","-c","echo 'a  b' && sleep 1"],"cpu":128,"environment":[{"name":"A","value":"x=y&z"}],"image":"busybox:1","memory":64,"name":"app","portMappings":[{"containerPort":80}]}],"family":"web"},"operation":"RegisterTaskDefinition"}"#]]).await;
}

#[tokio::test]
async fn rejects_invalid_credentials_like_aws() {
    let check = async |name: &str, expected: expect_test::Expect| {
        expected.assert_eq(&respond_to(&recorded(name)).await);
    };
    check("wrong-region", expect![[r#"400 {"__type":"InvalidSignatureException","message":"Credential should be scoped to a valid region, not 'eu-west-1'. This endpoint serves 'us-east-1': set the client's region to it (AWS_REGION=us-east-1), or start a new installation with `barque init --region eu-west-1` or `barque dev --region eu-west-1 --data-dir DIR`."}"#]]).await;
    check("unknown-key", expect![[r#"400 {"__type":"UnrecognizedClientException","message":"The security token included in the request is invalid."}"#]]).await;
    check("wrong-secret", expect![[r#"400 {"__type":"InvalidSignatureException","message":"The request signature we calculated does not match the signature you provided. Check your AWS Secret Access Key and signing method. Consult the service documentation for details."}"#]]).await;
    check("session-token", expect![[r#"400 {"__type":"UnrecognizedClientException","message":"The security token included in the request is invalid."}"#]]).await;
    check("unserved-service", expect![[r#"400 {"__type":"UnknownOperationException","message":"The operation DescribeLogGroups of the service 'logs' is not supported by this server, which serves ecs, sts."}"#]]).await;
}

#[tokio::test]
async fn rejects_tampered_requests() {
    let check = async |tamper: &dyn Fn(&mut Recorded), expected: expect_test::Expect| {
        let mut recorded = recorded("describe-services");
        tamper(&mut recorded);
        expected.assert_eq(&respond_to(&recorded).await);
    };
    let set = |name: &'static str, value: &'static str| {
        move |recorded: &mut Recorded| {
            recorded.headers.insert(name.to_owned(), value.to_owned());
        }
    };
    check(&|r| r.body = r.body.replace('a', "z"), expect![[r#"400 {"__type":"InvalidSignatureException","message":"The request signature we calculated does not match the signature you provided. Check your AWS Secret Access Key and signing method. Consult the service documentation for details."}"#]]).await;
    check(&set("x-amz-target", "AmazonEC2ContainerServiceV20141113.DeleteCluster"), expect![[r#"400 {"__type":"InvalidSignatureException","message":"The request signature we calculated does not match the signature you provided. Check your AWS Secret Access Key and signing method. Consult the service documentation for details."}"#]]).await;
    check(&set("x-amz-date", "20261123T120001Z"), expect![[r#"400 {"__type":"InvalidSignatureException","message":"The request signature we calculated does not match the signature you provided. Check your AWS Secret Access Key and signing method. Consult the service documentation for details."}"#]]).await;
    check(&set("x-amz-unsigned", "1"), expect![[r#"400 {"__type":"InvalidSignatureException","message":"'x-amz-unsigned' must be a 'SignedHeader' in the AWS Authorization."}"#]]).await;
    check(&set("x-amz-content-sha256", "UNSIGNED-PAYLOAD"), expect![[r#"400 {"__type":"InvalidSignatureException","message":"'x-amz-content-sha256' must be a 'SignedHeader' in the AWS Authorization."}"#]]).await;
    check(&set("host", "127.0.0.1:7031"), expect![[r#"400 {"__type":"InvalidSignatureException","message":"The request signature we calculated does not match the signature you provided. Check your AWS Secret Access Key and signing method. Consult the service documentation for details."}"#]]).await;
    check(&set("authorization", "Bearer abc"), expect![[r#"400 {"__type":"IncompleteSignatureException","message":"Authorization header requires 'Credential' parameter."}"#]]).await;
    check(&set("authorization", "AWS4-HMAC-SHA256 Credential=a/b"), expect![[r#"400 {"__type":"IncompleteSignatureException","message":"Credential must have exactly 5 slash-delimited elements, e.g. keyid/date/region/service/term."}"#]]).await;
    check(&set("authorization", "AWS4-HMAC-SHA256 Credential=a/b/us-east-1/ecs/aws4_request"), expect![[r#"400 {"__type":"IncompleteSignatureException","message":"Authorization header requires 'Signature' parameter. Authorization header requires 'SignedHeaders' parameter. Authorization=AWS4-HMAC-SHA256"}"#]])
        .await;
    let unsigned = |recorded: &mut Recorded| {
        recorded.headers.remove("authorization");
    };
    check(
        &unsigned,
        expect![[
            r#"400 {"__type":"MissingAuthenticationTokenException","message":"Missing Authentication Token"}"#
        ]],
    )
    .await;
}

#[tokio::test]
async fn allows_fifteen_minutes_of_clock_skew() {
    let at = async |seconds: i64| {
        let shift = Duration::from_secs(seconds.unsigned_abs());
        let now = if seconds < 0 { recorded_at() - shift } else { recorded_at() + shift };
        send_formatted(gateway(now, Limits::default()).router(), recorded("list-clusters").request()).await
    };
    for seconds in [-900, 0, 900] {
        assert!(at(seconds).await.starts_with("200 "), "rejected at {seconds} s");
    }
    expect![[r#"400 {"__type":"InvalidSignatureException","message":"Signature expired: 20261123T120000Z is now earlier than 20261123T120001Z (20261123T121501Z - 15 min.)"}"#]].assert_eq(&at(901).await);
    expect![[r#"400 {"__type":"InvalidSignatureException","message":"Signature not yet current: 20261123T120000Z is still later than 20261123T115959Z (20261123T114459Z + 15 min.)"}"#]].assert_eq(&at(-901).await);
}

#[tokio::test]
async fn rejects_body_that_is_not_json_object() {
    let check = async |body: &str, expected: expect_test::Expect| {
        let gateway = gateway(recorded_at(), Limits::default());
        expected.assert_eq(&send_formatted(gateway.router(), signed("ListClusters", body)).await);
    };
    check(
        "",
        expect![[r#"200 {"caller":"arn:aws:iam::123456789012:root","input":{},"operation":"ListClusters"}"#]],
    )
    .await;
    check("{", expect![[r#"400 {"__type":"SerializationException","message":"The body is not valid JSON: EOF while parsing an object at line 1 column 1."}"#]]).await;
    check(
        "[]",
        expect![[r#"400 {"__type":"SerializationException","message":"The body must be a JSON object."}"#]],
    )
    .await;
    check(
        "null",
        expect![[r#"400 {"__type":"SerializationException","message":"The body must be a JSON object."}"#]],
    )
    .await;
    check("{\"a\": NaN}", expect![[r#"400 {"__type":"SerializationException","message":"The body is not valid JSON: expected value at line 1 column 7."}"#]]).await;
    check("{\"a\": 1e999}", expect![[r#"400 {"__type":"SerializationException","message":"The body is not valid JSON: number out of range at line 1 column 11."}"#]]).await;
    check("{\"a\": \"\\ud800\"}", expect![[r#"400 {"__type":"SerializationException","message":"The body is not valid JSON: unexpected end of hex escape at line 1 column 14."}"#]]).await;
    check(&format!("{}{}", "{\"a\":".repeat(10_000), "}".repeat(10_000)), expect![[r#"400 {"__type":"SerializationException","message":"The body is not valid JSON: recursion limit exceeded at line 1 column 636."}"#]]).await;
    let gateway = gateway(recorded_at(), Limits::default());
    expect![[r#"400 {"__type":"SerializationException","message":"The body is not valid JSON: invalid unicode code point at line 1 column 8."}"#]].assert_eq(&send_formatted(gateway.router(), signed("ListClusters", b"{\"a\": \"\xff\"}".to_vec())).await);
}

#[tokio::test]
async fn rejects_invalid_target_or_content_type() {
    let check = async |content_type: &str, target: &str, expected: expect_test::Expect| {
        let request = signed_as(content_type, target, b"{}".to_vec());
        expected
            .assert_eq(&send_formatted(gateway(recorded_at(), Limits::default()).router(), request).await);
    };
    check(
        "application/x-amz-json-1.0",
        "AmazonEC2ContainerServiceV20141113.ListClusters",
        expect![[r#"200 {"caller":"arn:aws:iam::123456789012:root","input":{},"operation":"ListClusters"}"#]],
    )
    .await;
    check(
        "application/x-amz-json-1.1; charset=utf-8",
        "AmazonEC2ContainerServiceV20141113.A.B",
        expect![[r#"200 {"caller":"arn:aws:iam::123456789012:root","input":{},"operation":"A.B"}"#]],
    )
    .await;
    check("application/x-amz-json-1.1", "Logs_20140328.ListClusters", expect![[r#"400 {"__type":"UnknownOperationException","message":"The operation ListClusters of the service 'ecs' is not supported in the API version 'Logs_20140328'."}"#]]).await;
    check("application/x-amz-json-1.1", "ListClusters", expect![[r#"400 {"__type":"UnknownOperationException","message":"The X-Amz-Target header names no operation."}"#]]).await;
    check("application/json", "AmazonEC2ContainerServiceV20141113.ListClusters", expect![[r#"400 {"__type":"UnknownOperationException","message":"The operation POST / of the service 'ecs' is not supported in this protocol."}"#]]).await;
    check(
        "application/x-www-form-urlencoded",
        "AmazonEC2ContainerServiceV20141113.ListClusters",
        expect![[r#"
            400 <ErrorResponse><Error><Type>Sender</Type><Code>InvalidAction</Code><Message>The operation POST / of the service 'ecs' is not supported in this protocol.</Message></Error><RequestId>[request id]</RequestId></ErrorResponse>
        "#]],
    )
    .await;
    let unsigned = Request::get("/").body(Body::empty()).unwrap();
    expect![[
        r#"400 {"__type":"MissingAuthenticationTokenException","message":"Missing Authentication Token"}"#
    ]]
    .assert_eq(&send_formatted(gateway(recorded_at(), Limits::default()).router(), unsigned).await);
}

#[tokio::test]
async fn rejects_tampered_form_with_query_error() {
    let check = async |body: &str, expected: expect_test::Expect| {
        let mut recorded = recorded("get-caller-identity");
        recorded.body = body.to_owned();
        expected.assert_eq(&respond_to(&recorded).await);
    };
    check("Action=GetCallerIdentity&Version=2011-06-16", expect![[r#"
        403 <ErrorResponse><Error><Type>Sender</Type><Code>SignatureDoesNotMatch</Code><Message>The request signature we calculated does not match the signature you provided. Check your AWS Secret Access Key and signing method. Consult the service documentation for details.</Message></Error><RequestId>[request id]</RequestId></ErrorResponse>
    "#]]).await;
}

#[tokio::test]
async fn rejects_oversized_body_without_buffering() {
    let limits = Limits { body_bytes_max: 1000, ..Limits::default() };
    let gateway = gateway(recorded_at(), limits);
    let fits =
        send(gateway.router(), signed("ListClusters", format!("{{\"a\":\"{}\"}}", "x".repeat(992)))).await;
    assert_eq!(fits.0, 200);
    let over = send_formatted(
        gateway.router(),
        signed("ListClusters", format!("{{\"a\":\"{}\"}}", "x".repeat(993))),
    )
    .await;
    expect![[
        r#"413 {"__type":"RequestEntityTooLargeException","message":"The request body exceeds 1000 bytes."}"#
    ]]
    .assert_eq(&over);

    // The declared length is far above the limit, so the error is returned without waiting for the body.
    let mut declared = signed("ListClusters", "");
    declared.headers_mut().insert("content-length", "10000000000".parse().unwrap());
    *declared.body_mut() =
        Body::from_stream(futures::stream::pending::<Result<bytes::Bytes, std::io::Error>>());
    assert_eq!(send_formatted(gateway.router(), declared).await, over);

    // An endless body without a declared length is rejected when it exceeds the limit.
    let mut endless = signed("ListClusters", "");
    let chunk = || Ok::<_, std::io::Error>(bytes::Bytes::from_static(&[b'x'; 100]));
    *endless.body_mut() = Body::from_stream(futures::stream::repeat_with(chunk));
    assert_eq!(send_formatted(gateway.router(), endless).await, over);
}

#[tokio::test]
async fn sheds_requests_above_concurrency_limit() {
    let limits = Limits { concurrent_requests_max: 1, ..Limits::default() };
    let router = gateway(recorded_at(), limits).router();
    let mut hanging = Box::pin(tower::ServiceExt::oneshot(router.clone(), signed("Hang", "{}")));
    assert!(futures::poll!(&mut hanging).is_pending());
    let shed = tower::ServiceExt::oneshot(router.clone(), signed("ListClusters", "{}")).await.unwrap();
    assert_eq!(shed.status(), 503);
    drop(hanging);
    let served = tower::ServiceExt::oneshot(router, signed("ListClusters", "{}")).await.unwrap();
    assert_eq!(served.status(), 200);
}

#[tokio::test]
async fn slow_request_returns_timeout_error() {
    let limits = Limits { request_timeout: Duration::from_millis(1), ..Limits::default() };
    let gateway = gateway(recorded_at(), limits);
    expect![[r#"500 {"__type":"ServerException","message":"The request timed out and may or may not have taken effect."}"#]].assert_eq(&send_formatted(gateway.router(), signed("Hang", "{}")).await);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn signed_body_never_panics(body: Vec<u8>) {
        let (status, id, _) = block_on(signed("ListClusters", body));
        prop_assert!(id && (status == 200 || status == 400));
    }

    #[test]
    fn headers_never_panic(
        authorization in proptest::collection::vec(0x20_u8..=0xff, 0..80),
        prefix in prop_oneof![Just(""), Just("AWS4-HMAC-SHA256 "), Just("AWS4-HMAC-SHA256 Credential=a/20261123/us-east-1/ecs/aws4_request,SignedHeaders=host,Signature=")],
        date in "\\PC{0,20}|[0-9]{8}T[0-9]{6}Z",
        uri in "/[ -~&&[^ \"#<>\\\\^`{|}]]{0,30}",
    ) {
        let value = [prefix.as_bytes(), &authorization].concat();
        let request = Request::post(uri)
            .header("host", "h")
            .header("authorization", value)
            .header("x-amz-date", date)
            .body(Body::from("{}"));
        if let Ok(request) = request {
            let (status, id, _) = block_on(request);
            prop_assert!(id && status == 400);
        }
    }
}

fn block_on(request: Request<Body>) -> (u16, bool, String) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
    runtime
        .expect("runtime starts")
        .block_on(send(gateway(recorded_at(), Limits::default()).router(), request))
}
