//! Tests of rpcv2Cbor and restJson1 on the models of CloudWatch and Lambda.

use axum::http::Request;
use axum::http::request::Parts;
use barque_aws_protocol::protocol::Protocol;
use barque_aws_protocol::schema::Schema;
use barque_aws_protocol::{Code, Error};
use serde_json::{Value, json};

const CLOUDWATCH: &str = include_str!("../../../cloudwatch/model/cloudwatch.json");
const LAMBDA: &str = include_str!("../../../lambda/model/lambda.json");
const CBOR_PATH: &str = "/service/GraniteServiceVersion20100801/operation";

fn head(line: &str, headers: &[(&str, &str)]) -> Parts {
    let (method, uri) = line.split_once(' ').unwrap();
    let request = Request::builder().method(method).uri(uri);
    let request = headers.iter().fold(request, |request, (name, value)| request.header(*name, *value));
    request.body(()).unwrap().into_parts().0
}

fn decode(protocol: Protocol, schema: &Schema, parts: &Parts, body: &[u8]) -> Result<(String, Value), Code> {
    let call = protocol.decode_request(schema, parts, body).map_err(|error| error.code)?;
    let input = call.input.into_document(schema, &call.operation).unwrap();
    Ok((call.operation, input))
}

#[test]
fn decodes_every_form_of_cbor_item() {
    let schema = Schema::from_table(CLOUDWATCH).unwrap();
    let parts = head(&format!("POST {CBOR_PATH}/X"), &[]);
    let decode = |body: &[u8]| decode(Protocol::Cbor, &schema, &parts, body).map(|(_, input)| input);
    // Indefinite lengths, a half-precision float, a negative integer, a timestamp and bytes.
    let body =
        b"\xbf\x61a\x9f\xf9\x3e\x00\x20\xf6\xff\x61t\xc1\x18\x64\x61b\x42\x00\x01\x61s\x7f\x61x\x61y\xff\xff";
    assert_eq!(decode(body), Ok(json!({"a": [1.5, -1, null], "t": 100, "b": "AAE=", "s": "xy"})));
    assert_eq!(decode(b""), Ok(json!({})));
    let in_map = |item: &[u8]| [b"\xa1\x61a", item].concat();
    for (defect, body) in [
        ("not a map", b"\x80".to_vec()),
        ("trailing bytes", b"\xa0\xa0".to_vec()),
        ("duplicate key", b"\xa2\x61a\x01\x61a\x02".to_vec()),
        ("NaN", in_map(b"\xf9\x7e\x00")),
        ("other tag", in_map(b"\xc2\x41\x01")),
        ("false length", in_map(b"\x9b\xff\xff\xff\xff\xff\xff\xff\xff")),
        ("nested arrays", in_map(&[vec![0x81; 100_000], vec![0]].concat())),
        ("nested tags", in_map(&[vec![0xc1; 100_000], vec![0]].concat())),
        ("too many items", in_map(&[vec![0x9f], vec![0; 250_000], vec![0xff]].concat())),
    ] {
        assert_eq!(decode(&body), Err(Code::Serialization), "{defect}");
    }
}

#[test]
fn cbor_output_follows_types_of_model() {
    let schema = Schema::from_table(CLOUDWATCH).unwrap();
    let encode = |point: Value| {
        let output = json!({"Datapoints": [point]});
        Protocol::Cbor.success(&schema, "GetMetricStatistics", &output, "").into_body()
    };
    assert!(encode(json!({"Sum": 2})).ends_with(b"\x63Sum\xfb\x40\0\0\0\0\0\0\0"));
    assert!(encode(json!({"Timestamp": 2})).ends_with(b"Timestamp\xc1\xfb\x40\0\0\0\0\0\0\0"));
    let empty = Protocol::Cbor.success(&schema, "PutMetricData", &json!({}), "");
    assert!(empty.body().is_empty() && !empty.headers().contains_key("content-type"));
}

#[test]
fn query_error_code_is_in_header_only_in_query_mode() {
    let schema = Schema::from_table(CLOUDWATCH).unwrap();
    let error = Error::new(Code::Declared { name: "InvalidParameterValue", status: 400 }, "No.");
    for (mode, expected) in [("true", Some("InvalidParameterValue;Sender")), ("false", None)] {
        let headers = [("x-amz-target", "Granite.PutMetricData"), ("x-amzn-query-mode", mode)];
        let response = Protocol::Json10.service_failure(&schema, &head("POST /", &headers), &error, "");
        let body: Value = serde_json::from_slice(response.body()).unwrap();
        assert_eq!(body["__type"], "com.amazonaws.cloudwatch#InvalidParameterValueException");
        assert_eq!(response.headers().get("x-amzn-query-error").map(|code| code.to_str().unwrap()), expected);
    }
}

#[test]
fn binds_rest_members_to_path_query_headers_and_body() {
    let schema = Schema::from_table(LAMBDA).unwrap();
    let headers = [("x-amz-invocation-type", "Event")];
    let decode =
        |line, body: &str| decode(Protocol::RestJson, &schema, &head(line, &headers), body.as_bytes());
    let invoke = json!({"FunctionName": "a:b+c", "InvocationType": "Event", "Qualifier": "$LATEST", "Payload": "W10="});
    let untag = json!({"Resource": "a/b", "TagKeys": ["x y", "z"]});
    for (line, body, operation, input) in [
        ("POST /2015-03-31/functions/a%3Ab+c/invocations?Qualifier=%24LATEST", "[]", "Invoke", invoke),
        ("DELETE /2017-03-31/tags/a%2Fb?tagKeys=x+y&tagKeys=z", "", "UntagResource", untag),
        ("GET /2015-03-31/functions/?MaxItems=2", "", "ListFunctions", json!({"MaxItems": 2})),
        ("GET /2018-10-31/layers", "", "ListLayers", json!({})),
        ("GET /2018-10-31/layers?find=LayerVersion&Arn=a", "", "GetLayerVersionByArn", json!({})),
    ] {
        assert_eq!(decode(line, body), Ok((operation.to_owned(), input)), "{line}");
    }
    for (line, body, code) in [
        ("PATCH /2015-03-31/functions", "", Code::UnknownOperation),
        ("DELETE /2015-03-31/functions/..", "", Code::UnknownOperation),
        ("GET /2015-03-31/functions/%FF", "", Code::Serialization),
        ("GET /2015-03-31/functions?MaxItems=x", "", Code::Serialization),
        ("GET /2015-03-31/functions?MaxItems=1&MaxItems=2", "", Code::Serialization),
        ("GET /2015-03-31/functions?Colour=red", "", Code::Validation),
        ("PUT /2015-03-31/functions/a/code", r#"{"FunctionName": "b"}"#, Code::Serialization),
    ] {
        assert_eq!(decode(line, body), Err(code), "{line}");
    }
}

#[test]
fn binds_rest_output_to_status_headers_and_body() {
    let schema = Schema::from_table(LAMBDA).unwrap();
    let encode = |operation, output: Value| Protocol::RestJson.success(&schema, operation, &output, "");
    let invoked =
        encode("Invoke", json!({"StatusCode": 202, "FunctionError": "Unhandled", "Payload": "W10="}));
    assert_eq!((invoked.status().as_u16(), invoked.body().as_ref()), (202, &b"[]"[..]));
    assert_eq!(invoked.headers()["x-amz-function-error"], "Unhandled");
    let created = encode("CreateFunction", json!({"FunctionName": "a"}));
    assert_eq!((created.status().as_u16(), created.body().as_ref()), (201, &br#"{"FunctionName":"a"}"#[..]));
    let tagged = encode("TagResource", json!({}));
    assert_eq!((tagged.status().as_u16(), tagged.body().len()), (204, 0));
}
