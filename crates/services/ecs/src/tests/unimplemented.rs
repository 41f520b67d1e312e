//! Tests of the errors for operations and services that are not implemented.

use barque_test_support::aws::{KEY, SECRET, recorded_at, send_formatted, signed_for};
use expect_test::{Expect, expect};

use super::master::Master;

const FORM: &str = "application/x-www-form-urlencoded";
const JSON: &str = "application/x-amz-json-1.1";

#[tokio::test]
async fn names_unimplemented_operation_in_format_of_its_service() {
    let master = Master::start(recorded_at).await;
    let check = async |service: &str, headers: (&str, &str), body: &str, expected: Expect| {
        let request = signed_for(service, (KEY, SECRET), None, headers, body.into());
        expected.assert_eq(&send_formatted(master.gateway.router(), request).await);
    };
    check("ssm", (JSON, "AmazonSSM.CreateDocument"), "{}", expect![[r#"400 {"__type":"UnknownOperationException","message":"The operation CreateDocument of the service 'ssm' is not supported by this server."}"#]]).await;
    check("ssm", (JSON, "AmazonSSM.MakeCoffee"), "{}", expect![[r#"400 {"__type":"UnknownOperationException","message":"Could not find operation MakeCoffee for version 2014-11-06"}"#]]).await;
    check("iam", (FORM, "-"), "Action=CreateRole&Version=2010-05-08", expect![[r#"
        400 <ErrorResponse><Error><Type>Sender</Type><Code>InvalidAction</Code><Message>The operation CreateRole of the service 'iam' is not supported by this server, which serves ecs, ssm.</Message></Error><RequestId>[request id]</RequestId></ErrorResponse>
    "#]]).await;
    check("ec2", (FORM, "-"), "Action=DescribeVpcs&Version=2016-11-15", expect![[r#"
        400 <Response><Errors><Error><Code>UnsupportedOperation</Code><Message>The operation DescribeVpcs of the service 'ec2' is not supported by this server, which serves ecs, ssm.</Message></Error></Errors><RequestID>[request id]</RequestID></Response>
    "#]]).await;
    check("scheduler", ("application/json", "-"), "{}", expect![[r#"400 {"__type":"UnknownOperationException","message":"The operation POST / of the service 'scheduler' is not supported by this server, which serves ecs, ssm."}"#]]).await;
    check("s3", ("text/plain", "-"), "", expect![[r#"
        400 <Error><Code>InvalidAction</Code><Message>The operation POST / of the service 's3' is not supported by this server, which serves ecs, ssm.</Message><RequestId>[request id]</RequestId></Error>
    "#]]).await;
}
