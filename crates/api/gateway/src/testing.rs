//! Shared test helpers: an echo service and recorded requests.

use std::sync::Arc;
use std::time::SystemTime;

use async_trait::async_trait;
use axum::body::Body;
use barque_aws_protocol::Error;
use barque_test_support::aws::{ACCOUNT, ECS_TARGET, KEY, SECRET};
use http::Request;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::credentials::{Signer, StaticKey};
use crate::gateway::Gateway;
use crate::limits::Limits;
use crate::schema::Schema;
use crate::service::{Reply, Service};

/// A fake service that echoes the operation, input and caller.
pub(crate) struct Echo(pub(crate) Schema);

#[async_trait]
impl Service for Echo {
    fn schema(&self) -> &Schema {
        &self.0
    }

    fn accepts_unsigned(&self, operation: &str) -> bool {
        operation == "AssumeRoleWithWebIdentity" && self.0.signing_name() == "sts"
    }

    async fn call(&self, operation: &str, input: Value, signer: Signer) -> Result<Reply, Error> {
        if operation == "Hang" {
            std::future::pending::<()>().await;
        }
        let output = json!({"operation": operation, "input": input, "caller": signer.caller.arn});
        Ok(Reply::Output(barque_service_kit::Output::Document(output)))
    }
}

/// Creates a gateway with [`Echo`] in place of ECS and STS, whose clock is fixed at `now`.
pub(crate) fn gateway(now: SystemTime, limits: Limits) -> Gateway {
    let ecs = json!({
        "signingName": "ecs", "version": "2014-11-13", "targetPrefix": ECS_TARGET, "protocols": ["json"],
        "operations": {}, "shapes": {},
    });
    let sts = json!({
        "signingName": "sts", "version": "2011-06-15", "xmlNamespace": "sts", "protocols": ["query"],
        "operations": {}, "shapes": {},
    });
    echo_gateway(&[&ecs.to_string(), &sts.to_string()], now, limits)
}

/// Creates a gateway with an [`Echo`] for each table.
pub(crate) fn echo_gateway(tables: &[&str], now: SystemTime, limits: Limits) -> Gateway {
    echo_gateway_in("us-east-1", tables, now, limits)
}

/// Creates a gateway for any region with an [`Echo`] for each table.
pub(crate) fn echo_gateway_in(region: &str, tables: &[&str], now: SystemTime, limits: Limits) -> Gateway {
    let credentials = StaticKey::new(KEY, SECRET, ACCOUNT).expect("the example secret has the right length");
    let services =
        tables.iter().map(|table| Box::new(Echo(Schema::from_table(table).unwrap())) as _).collect();
    let clock = Arc::new(move || now);
    Gateway::with_services(services, Arc::new(credentials), region.to_owned(), limits, clock)
}

/// A request recorded from botocore.
#[derive(Clone, Deserialize)]
pub(crate) struct Recorded {
    pub(crate) name: String,
    method: String,
    url: String,
    pub(crate) headers: std::collections::BTreeMap<String, String>,
    pub(crate) body: String,
}

/// Returns the recorded request with this name.
pub(crate) fn recorded(name: &str) -> Recorded {
    let all: Vec<Recorded> = serde_json::from_str(include_str!("../tests/fixtures/botocore-requests.json"))
        .expect("the fixture is a list of requests");
    all.into_iter().find(|recorded| recorded.name == name).expect("the fixture has this request")
}

impl Recorded {
    pub(crate) fn request(&self) -> Request<Body> {
        let mut request = Request::builder().method(self.method.as_str()).uri(&self.url);
        for (name, value) in &self.headers {
            request = request.header(name, value);
        }
        request.body(Body::from(self.body.clone())).expect("the recorded request is valid")
    }
}
