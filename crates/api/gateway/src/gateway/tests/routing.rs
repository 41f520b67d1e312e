//! Tests of routing.

use barque_test_support::aws::{KEY, SECRET, recorded_at, send_formatted, signed_for};
use expect_test::expect;
use serde_json::json;

use crate::limits::Limits;
use crate::testing::echo_gateway;

const FORM: &str = "application/x-www-form-urlencoded";

#[tokio::test]
async fn routes_by_signing_name_and_version() {
    let table = |version: &str| {
        let table = json!({
            "signingName": "elasticloadbalancing", "version": version, "xmlNamespace": version,
            "protocols": ["query"], "operations": {}, "shapes": {},
        });
        table.to_string()
    };
    let gateway =
        echo_gateway(&[&table("2012-06-01"), &table("2015-12-01")], recorded_at(), Limits::default());
    let call = async |version: &str| {
        let body = format!("Action=DescribeTags&Version={version}").into_bytes();
        send_formatted(
            gateway.router(),
            signed_for("elasticloadbalancing", (KEY, SECRET), None, (FORM, "-"), body),
        )
        .await
    };
    for version in ["2012-06-01", "2015-12-01"] {
        assert!(call(version).await.starts_with(&format!("200 <DescribeTagsResponse xmlns=\"{version}\">")));
    }
    expect![[r#"
        400 <ErrorResponse><Error><Type>Sender</Type><Code>InvalidAction</Code><Message>The operation DescribeTags of the service 'elasticloadbalancing' is not supported in the API version '2030-01-01'.</Message></Error><RequestId>[request id]</RequestId></ErrorResponse>
    "#]].assert_eq(&call("2030-01-01").await);
}
