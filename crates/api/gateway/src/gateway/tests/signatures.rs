//! Tests of presigned requests, unsigned requests and the region of global services.

use std::time::Duration;

use axum::body::Body;
use barque_test_support::aws::{KEY, SECRET, recorded_at, send_formatted, signed_for};
use http::Request;
use serde_json::json;

use crate::limits::Limits;
use crate::testing::{echo_gateway_in, gateway};

const FORM: &str = "application/x-www-form-urlencoded";
/// URLs that botocore presigned at [`recorded_at`].
const FOR_ONE_MINUTE: &str = "http://127.0.0.1:7030/?Action=GetCallerIdentity&Version=2011-06-15&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20261123%2Fus-east-1%2Fsts%2Faws4_request&X-Amz-Date=20261123T120000Z&X-Amz-Expires=60&X-Amz-SignedHeaders=host&X-Amz-Signature=98e8bb137a7df6038c95c8c75d5c8aa07422b90063359d6c36370e0308a7c78a";
const FOR_ONE_HOUR: &str = "http://127.0.0.1:7030/?Action=GetCallerIdentity&Version=2011-06-15&X-Amz-Algorithm=AWS4-HMAC-SHA256&X-Amz-Credential=AKIAIOSFODNN7EXAMPLE%2F20261123%2Fus-east-1%2Fsts%2Faws4_request&X-Amz-Date=20261123T120000Z&X-Amz-Expires=3600&X-Amz-SignedHeaders=host&X-Amz-Signature=26f3393cc3eafd7eb71cd073dd992a5f1257d986cfa23ab31db93550134fa903";

async fn respond(request: Request<Body>, age_s: u64) -> String {
    send_formatted(gateway(recorded_at() + Duration::from_secs(age_s), Limits::default()).router(), request)
        .await
}

fn get(url: &str) -> Request<Body> {
    Request::get(url).body(Body::empty()).unwrap()
}

#[tokio::test]
async fn presigned_request_expires_after_its_own_limit_or_fifteen_minutes() {
    let escaped = FOR_ONE_MINUTE.replace("Expires", "%45xpires");
    for (url, limit_s) in [(FOR_ONE_MINUTE, 60), (escaped.as_str(), 60), (FOR_ONE_HOUR, 900)] {
        let response = respond(get(url), limit_s).await;
        assert!(response.starts_with("200 <GetCallerIdentityResponse"), "{response}");
        let response = respond(get(url), limit_s + 1).await;
        assert!(response.starts_with("403 ") && response.contains("Signature expired"), "{response}");
    }
}

#[tokio::test]
async fn rejects_tampered_presigned_request() {
    let tampered = [
        get(&FOR_ONE_MINUTE.replace("Expires=60", "Expires=600")),
        get(&FOR_ONE_MINUTE.replace("GetCallerIdentity", "AssumeRole")),
        get(&format!("{FOR_ONE_MINUTE}&RoleArn=a")),
        Request::post(FOR_ONE_MINUTE).body(Body::empty()).unwrap(),
        Request::get(FOR_ONE_MINUTE).body(Body::from("RoleArn=a")).unwrap(),
        Request::get(FOR_ONE_MINUTE).header("x-amz-target", "A.B").body(Body::empty()).unwrap(),
        Request::get(FOR_ONE_MINUTE).header("authorization", "a").body(Body::empty()).unwrap(),
    ];
    for request in tampered {
        let response = respond(request, 0).await;
        assert!(response.contains("<Code>SignatureDoesNotMatch</Code>"), "{response}");
    }
}

#[tokio::test]
async fn unsigned_request_reaches_only_operations_that_accept_it() {
    let post = async |url: &str, form: &str| {
        let request = Request::post(url).header("content-type", FORM).body(Body::from(form.to_owned()));
        respond(request.unwrap(), 0).await
    };
    let allowed = "Action=AssumeRoleWithWebIdentity&Version=2011-06-15";
    assert!(post("/", allowed).await.starts_with("200 "));
    assert!(respond(get(&format!("/?{allowed}")), 0).await.starts_with("200 "));
    for form in ["Action=AssumeRole&Version=2011-06-15", &format!("{allowed}&Policy={}", "x".repeat(70_000))]
    {
        assert!(post("/", form).await.contains("<Code>MissingAuthenticationToken</Code>"));
    }
    assert!(post(&format!("/?{allowed}"), "%41ction=AssumeRole").await.contains("occurs more than once"));
}

#[tokio::test]
async fn only_global_services_accept_signature_for_us_east_1() {
    for (service, status) in [("iam", "200 "), ("sts", "200 "), ("monitoring", "403 ")] {
        let table = json!({
            "signingName": service, "version": "1", "xmlNamespace": "a", "protocols": ["query"],
            "operations": {}, "shapes": {},
        });
        let gateway = echo_gateway_in("eu-west-1", &[&table.to_string()], recorded_at(), Limits::default());
        let request =
            signed_for(service, (KEY, SECRET), None, (FORM, "-"), b"Action=List&Version=1".to_vec());
        let response = send_formatted(gateway.router(), request).await;
        assert!(response.starts_with(status), "{service}: {response}");
    }
}
