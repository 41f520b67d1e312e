//! The ec2Query protocol on EC2's model.

use barque_aws_protocol::protocol::Protocol;
use barque_service_kit::{Code, Error};
use serde_json::json;

#[test]
fn decodes_capitalized_names_and_flattened_lists() {
    let form = "Action=DescribeVpcs&Version=2016-11-15&DryRun=true&VpcId.2=b&VpcId.1=a\
                &Filter.1.Name=tag%3AName&Filter.1.Value.1=x";
    let service = barque_ec2::service();
    let call = Protocol::Ec2Query.decode(&axum::http::HeaderMap::new(), form.as_bytes()).unwrap();
    assert_eq!(
        call.input.into_document(service.schema(), &call.operation).unwrap(),
        json!({"DryRun": true, "VpcIds": ["a", "b"], "Filters": [{"Name": "tag:Name", "Values": ["x"]}]})
    );
}

#[test]
fn encodes_responses_without_a_result_element() {
    let output = json!({"Vpcs": [{"VpcId": "a&b"}]});
    let response = Protocol::Ec2Query.success(barque_ec2::service().schema(), "DescribeVpcs", &output, "1");
    assert_eq!(
        response.body(),
        "<DescribeVpcsResponse xmlns=\"http://ec2.amazonaws.com/doc/2016-11-15\"><requestId>1</requestId>\
         <vpcSet><item><vpcId>a&amp;b</vpcId></item></vpcSet></DescribeVpcsResponse>\n"
    );
    let denied = Protocol::Ec2Query.failure(&Error::new(Code::AccessDenied, "No."), "1");
    assert_eq!(denied.status(), 403);
    assert_eq!(
        denied.body(),
        "<Response><Errors><Error><Code>UnauthorizedOperation</Code><Message>No.</Message></Error></Errors>\
         <RequestID>1</RequestID></Response>\n"
    );
}
