//! Imported certificates and their use by listeners.

use barque_aws_protocol::shape::Blob;
use barque_routing::elb::Certificate;
use barque_service_kit::read;
use serde_json::{Value, json};

use super::{Elb, blob, import, params, with};

fn text(blob: &Value) -> String {
    String::from_utf8(Blob::from_base64(blob.as_str().unwrap()).unwrap().0).unwrap()
}

#[tokio::test]
async fn private_key_is_stored_only_encrypted() {
    let elb = Elb::start().await;
    let input = import(&params("example.com"));
    let certificate = text(&input["Certificate"]);
    let key = text(&input["PrivateKey"]);
    let combined = with(input, json!({"Certificate": blob(&format!("{key}{certificate}"))}));
    let arn = elb.ok("acm:ImportCertificate", combined).await;
    assert_eq!(elb.ok("acm:GetCertificate", arn.clone()).await, json!({"Certificate": certificate}));
    let secret = elb.row::<Certificate>(&elb.id::<Certificate>(&arn["CertificateArn"])).await.secret.unwrap();
    assert!(!String::from_utf8_lossy(secret.ciphertext()).contains(key.lines().nth(1).unwrap()));
    let opened = read(&elb.operations, barque_replica::Consistency::Stale, |view| view.open(&secret)).await;
    assert_eq!(opened.unwrap(), key.as_bytes());
}

#[tokio::test]
async fn replacement_keeps_the_arn_and_refuses_bad_certificates() {
    let elb = Elb::start().await;
    let arn = json!({"CertificateArn": elb.certificate("old.example").await});
    let good = with(import(&params("new.example")), arn.clone());
    let other = import(&params("other.example"));
    let mut expired = params("new.example");
    expired.not_after = rcgen::date_time_ymd(2020, 1, 1);
    for (changes, message) in [
        (json!({"PrivateKey": other["PrivateKey"]}), "does not match"),
        (json!({"PrivateKey": blob("secret")}), "unencrypted"),
        (json!({"Certificate": blob("text")}), "PEM"),
        (
            json!({"Certificate": blob("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n")}),
            "X.509",
        ),
        (json!({"Certificate": blob(&text(&good["Certificate"]).repeat(2))}), "more than one"),
        (json!({"CertificateChain": other["Certificate"]}), "issuer"),
        (import(&expired), "valid only"),
    ] {
        let error = elb.rejected("acm:ImportCertificate", with(good.clone(), changes)).await;
        assert!(
            error.code.json_name() == "ValidationException" && error.message.contains(message),
            "{error}"
        );
    }
    assert_eq!(elb.ok("acm:ImportCertificate", good).await, arn);
    let described = elb.ok("acm:DescribeCertificate", arn).await;
    assert_eq!(
        described["Certificate"]["SubjectAlternativeNames"],
        json!(["new.example", "www.new.example"])
    );
    assert_eq!(described["Certificate"]["KeyAlgorithm"], "EC_secp384r1");
}

#[tokio::test]
async fn certificate_in_use_cannot_be_deleted() {
    let elb = Elb::start().await;
    let balancer = elb.balancer("web", "application").await;
    let default = elb.certificate("a.example").await;
    let extra = elb.certificate("b.example").await;
    let [default, extra] = [default, extra].map(|arn| json!({"CertificateArn": arn}));
    let listener = elb.listener(&balancer, json!({"Protocol": "HTTPS", "Certificates": [default]})).await;
    elb.call("AddListenerCertificates", json!({"ListenerArn": listener, "Certificates": [extra]})).await;
    let removal = json!({"ListenerArn": listener, "Certificates": [default]});
    assert_eq!(elb.code("RemoveListenerCertificates", removal).await, "OperationNotPermitted");
    let fips = json!({"ListenerArn": listener, "SslPolicy": "ELBSecurityPolicy-TLS13-1-2-FIPS-2023-04"});
    assert_eq!(elb.code("ModifyListener", fips).await, "SSLPolicyNotFound");
    for certificate in [&default, &extra] {
        assert_eq!(
            elb.ok("acm:DescribeCertificate", certificate.clone()).await["Certificate"]["InUseBy"],
            json!([balancer])
        );
        let error = elb.rejected("acm:DeleteCertificate", certificate.clone()).await;
        assert_eq!(error.code.json_name(), "ResourceInUseException");
    }
    elb.call("ModifyListener", json!({"ListenerArn": listener, "Protocol": "HTTP"})).await;
    for certificate in [&default, &extra] {
        elb.ok("acm:DeleteCertificate", certificate.clone()).await;
    }
    let secure = json!({"ListenerArn": listener, "Protocol": "HTTPS", "Certificates": [default]});
    assert_eq!(elb.code("ModifyListener", secure).await, "CertificateNotFound");
}

#[tokio::test]
async fn request_needs_accepted_terms_and_valid_names() {
    let elb = Elb::start().await;
    let request = json!({"DomainName": "Example.com", "SubjectAlternativeNames": ["*.example.com"], "IdempotencyToken": "once"});
    let error = elb.rejected("acm:RequestCertificate", request.clone()).await;
    assert!(error.message.contains("acme.accept_terms"), "{error}");

    super::accept_terms(&elb);
    for changes in [
        json!({"DomainName": "192.0.2.10"}),
        json!({"KeyAlgorithm": "RSA_2048"}),
        json!({"ValidationMethod": "EMAIL"}),
    ] {
        elb.rejected("acm:RequestCertificate", with(request.clone(), changes)).await;
    }
    let arn = elb.ok("acm:RequestCertificate", request.clone()).await;
    assert_eq!(elb.ok("acm:RequestCertificate", request).await, arn);

    let described = elb.ok("acm:DescribeCertificate", arn.clone()).await["Certificate"].take();
    let records = [0, 1].map(|index| &described["DomainValidationOptions"][index]["ResourceRecord"]);
    assert_eq!(described["Status"], "PENDING_VALIDATION");
    assert_eq!(records[0]["Name"], "_acme-challenge.example.com.");
    assert_eq!(records[0], records[1]);

    elb.rejected("acm:GetCertificate", arn.clone()).await;
    elb.rejected("acm:ImportCertificate", with(import(&params("example.com")), arn)).await;
}
