//! Tests of `AssumeRoleWithWebIdentity` against a provider on loopback.

use std::sync::atomic::Ordering;

use barque_operations::access::Principal;
use barque_service_kit::Error;
use serde_json::{Value, json};

use crate::master::Master;
use crate::oidc_issuer::{Defect, Issuer};
use crate::sts::{ROLE, authenticate, can_read, create_role, document, merged};

async fn register(master: &Master, issuer: &Issuer, thumbprint: &str) -> Value {
    let loopback = "127.0.0.0/8".parse().expect("the network is valid");
    barque_services::allow_outbound_networks(&master.operations, vec![loopback]);

    let provider = json!({"Url": format!("https://{}", issuer.name), "ClientIDList": ["sts"], "ThumbprintList": [thumbprint]});
    master.ok("iam:CreateOpenIDConnectProvider", provider).await["OpenIDConnectProviderArn"].clone()
}

/// Starts a master with a role that trusts the subjects `repo:acme/*` of a provider.
async fn start() -> (Master, Issuer) {
    let master = Master::start().await;
    let issuer = Issuer::start(None).await;
    let arn = register(&master, &issuer, &issuer.thumbprint).await;
    let condition = json!({"StringLike": {format!("{}:sub", issuer.name): "repo:acme/*"}});
    let trust = json!({"Effect": "Allow", "Action": "sts:*", "Principal": {"Federated": arn}, "Condition": condition});
    create_role(&master, "deploy", &trust).await;
    (master, issuer)
}

fn claims(issuer: &Issuer, more: &Value) -> Value {
    merged(
        json!({"iss": format!("https://{}", issuer.name), "sub": "repo:acme/shop", "aud": "sts", "exp": 1_u64 << 40}),
        more,
    )
}

fn token(issuer: &Issuer, more: &Value) -> String {
    issuer.sign(&json!({"alg": "ES256", "kid": "1"}), &claims(issuer, more))
}

async fn assume(master: &Master, token: &str) -> Result<Value, Error> {
    let input = json!({"RoleArn": ROLE, "RoleSessionName": "build", "WebIdentityToken": token});
    master.call_as(&Principal::Anonymous(None), "sts:AssumeRoleWithWebIdentity", input).await
}

async fn outcome(master: &Master, token: &str) -> &'static str {
    assume(master, token).await.map_or_else(|error| error.code.query_name(), |_| "OK")
}

#[tokio::test]
async fn session_has_subject_and_tags_of_token() {
    let (master, issuer) = start().await;
    let condition = json!({"StringEquals": {"aws:PrincipalTag/team": "red", format!("{}:sub", issuer.name): "repo:acme/shop"}});
    let policy =
        document(&json!({"Effect": "Allow", "Action": "ssm:*", "Resource": "*", "Condition": condition}));
    master
        .ok("iam:PutRolePolicy", json!({"RoleName": "deploy", "PolicyName": "own", "PolicyDocument": policy}))
        .await;
    for (more, expected) in [
        (json!({"https://aws.amazon.com/tags": {"principal_tags": {"team": ["red"]}}}), true),
        (json!({"https://aws.amazon.com/tags/principal_tags/team": "red"}), true),
        (json!({"https://aws.amazon.com/tags/principal_tags/team": "red", "sub": "repo:acme/blog"}), false),
        (json!({}), false),
    ] {
        let response = assume(&master, &token(&issuer, &more)).await.unwrap();
        assert_eq!(response["SubjectFromWebIdentityToken"], claims(&issuer, &more)["sub"]);
        assert_eq!(can_read(&master, &authenticate(&master, &response).unwrap()).await, expected, "{more}");
    }
}

#[tokio::test]
async fn checks_claims_and_trust_policy() {
    let (master, issuer) = start().await;
    for (more, expected) in [
        (json!({"aud": ["other", "sts"]}), "OK"),
        (json!({"aud": "other", "azp": "sts"}), "OK"),
        (json!({"iss": format!("https://{}/", issuer.name)}), "OK"),
        (json!({"aud": "other"}), "InvalidIdentityToken"),
        (json!({"azp": "other"}), "InvalidIdentityToken"),
        (json!({"exp": 1}), "ExpiredTokenException"),
        (json!({"exp": null}), "InvalidIdentityToken"),
        (json!({"nbf": 1_u64 << 39}), "InvalidIdentityToken"),
        (json!({"iss": "https://unknown.test"}), "InvalidIdentityToken"),
        (json!({"sub": ["repo:acme/shop"]}), "InvalidIdentityToken"),
        (
            json!({"https://aws.amazon.com/tags": {"principal_tags": {"a": ["1", "2"]}}}),
            "InvalidIdentityToken",
        ),
        (json!({"sub": "repo:evil/shop"}), "AccessDenied"),
        (json!({"sub": "repo:evil/shop", "SUB": "repo:acme/shop"}), "AccessDenied"),
    ] {
        assert_eq!(outcome(&master, &token(&issuer, &more)).await, expected, "{more}");
    }
    let other = Issuer::start(None).await;
    let arn = register(&master, &other, &other.thumbprint).await;
    assert_eq!(outcome(&master, &token(&other, &json!({}))).await, "AccessDenied");
    master.ok("iam:DeleteOpenIDConnectProvider", json!({"OpenIDConnectProviderArn": arn})).await;
    assert_eq!(outcome(&master, &token(&other, &json!({}))).await, "InvalidIdentityToken");
}

#[tokio::test]
async fn rejects_forged_tokens_without_a_fetch_for_each() {
    let (master, issuer) = start().await;
    let forger = Issuer::start(None).await;
    let claims = claims(&issuer, &json!({}));
    let mut forged = vec![
        forger.sign(&json!({"alg": "ES256", "kid": "1"}), &claims),
        forger.sign(&json!({"alg": "ES256", "jku": format!("https://{}/keys", forger.name)}), &claims),
        issuer.sign(&json!({"alg": "ES256", "crit": ["b64"]}), &claims),
    ];
    forged
        .extend(["none", "HS256", "RS256"].map(|alg| issuer.sign(&json!({"alg": alg, "kid": "1"}), &claims)));
    forged.extend((2..40).map(|kid| issuer.sign(&json!({"alg": "ES256", "kid": kid.to_string()}), &claims)));
    for token in &forged {
        assert_eq!(outcome(&master, token).await, "InvalidIdentityToken", "{token}");
    }
    assert!(issuer.connections.load(Ordering::Relaxed) < forged.len());
    assert_eq!(forger.connections.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn uses_keys_only_from_authenticated_provider() {
    let master = Master::start().await;
    for defect in [Defect::ForeignChain, Defect::WrongHost, Defect::WrongIssuer, Defect::OversizedKeys] {
        let issuer = Issuer::start(Some(defect)).await;
        register(&master, &issuer, &issuer.thumbprint).await;
        assert_eq!(
            outcome(&master, &token(&issuer, &json!({}))).await,
            "IDPCommunicationError",
            "{defect:?}"
        );
    }
    let (master, issuer) = start().await;
    assert_eq!(outcome(&master, &token(&issuer, &json!({}))).await, "OK");
    let arn = format!("arn:aws:iam::000000000000:oidc-provider/{}", issuer.name);
    let update = json!({"OpenIDConnectProviderArn": arn, "ThumbprintList": ["0".repeat(40)]});
    master.ok("iam:UpdateOpenIDConnectProviderThumbprint", update).await;
    assert_eq!(outcome(&master, &token(&issuer, &json!({}))).await, "IDPCommunicationError");
}

#[tokio::test]
async fn provider_on_loopback_is_not_contacted_by_default() {
    let (master, issuer) = start().await;
    barque_services::allow_outbound_networks(&master.operations, Vec::new());

    assert_eq!(outcome(&master, &token(&issuer, &json!({}))).await, "IDPCommunicationError");
    assert_eq!(issuer.connections.load(Ordering::SeqCst), 0);
}
