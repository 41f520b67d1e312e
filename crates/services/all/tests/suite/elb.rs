//! Elastic Load Balancing and Certificate Manager.

mod certificates;
mod classic;
mod load_balancers;
mod rules;
mod targets;
mod traffic;

use std::ops::Deref;

use barque_aws_protocol::shape::Blob;
use barque_model::{Egress, SubnetId, VpcId};
use barque_routing::elb::Arn;
use barque_service_kit::{Error, Resource, Stored, Transaction, read, transact};
use barque_state::command::NetworkChange;
use serde_json::{Value, json};

use crate::master::Master;

/// A master with the VPC `main`, which has the subnets `a`, `a2` and `b`, and the VPC `other` with the subnet `c`.
struct Elb(Master);

impl Deref for Elb {
    type Target = Master;

    fn deref(&self) -> &Master {
        &self.0
    }
}

fn vpc(name: &str) -> String {
    VpcId::of(name).to_string()
}

fn subnet(name: &str) -> String {
    SubnetId::of(name).to_string()
}

/// Returns `base` with the members of `changes`.
fn with(mut base: Value, changes: Value) -> Value {
    base.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    base
}

fn forward(group: &Value) -> Value {
    json!([{"Type": "forward", "TargetGroupArn": group}])
}

fn respond(status: &str) -> Value {
    json!([{"Type": "fixed-response", "FixedResponseConfig": {"StatusCode": status}}])
}

fn attributes(pairs: &[(&str, &str)]) -> Value {
    pairs.iter().map(|(key, value)| json!({"Key": key, "Value": value})).collect()
}

/// Returns the input that imports a new self-signed certificate.
fn import(params: &rcgen::CertificateParams) -> Value {
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = params.self_signed(&key).unwrap();
    json!({"Certificate": blob(&certificate.pem()), "PrivateKey": blob(&key.serialize_pem())})
}

fn blob(text: &str) -> String {
    Blob(text.as_bytes().to_vec()).to_base64()
}

fn params(domain: &str) -> rcgen::CertificateParams {
    let mut params = rcgen::CertificateParams::new([format!("www.{domain}")]).unwrap();
    params.distinguished_name.push(rcgen::DnType::CommonName, domain);
    params
}

impl Elb {
    async fn start() -> Self {
        let elb = Self(Master::start().await);
        elb.write(|tx| {
            for name in ["main", "other"] {
                tx.change_network(NetworkChange::CreateVpc {
                    id: VpcId::of(name),
                    range: "10.1.0.0/16".parse().unwrap(),
                })?;
            }
            let subnets = [("a", "main", "a"), ("a2", "main", "a"), ("b", "main", "b"), ("c", "other", "a")];
            for (index, (name, vpc, zone)) in subnets.into_iter().enumerate() {
                tx.change_network(NetworkChange::CreateSubnet {
                    id: SubnetId::of(name),
                    vpc: VpcId::of(vpc),
                    zone: format!("us-east-1{zone}"),
                    range: format!("10.1.{index}.0/24").parse().unwrap(),
                    egress: Egress::None,
                })?;
            }
            Ok(())
        })
        .await;
        elb
    }

    /// Changes rows directly, as the leader's loops do.
    async fn write(&self, change: impl Fn(&mut Transaction<'_>) -> Result<(), Error> + Send + Sync) {
        let caller = barque_operations::Caller { principal: "test".to_owned() };
        transact(&self.operations, &caller, change).await.unwrap();
    }

    async fn row<R: Resource>(&self, id: &str) -> Stored<R> {
        let row = read(&self.operations, barque_replica::Consistency::Linearizable, |view| view.get::<R>(id));
        row.await.unwrap().unwrap()
    }

    fn id<R: Arn>(&self, arn: &Value) -> String {
        R::id_in(self.operations.scope(), arn.as_str().unwrap()).unwrap().to_owned()
    }

    /// Makes an ELBv2 call that must succeed.
    async fn call(&self, operation: &str, input: Value) -> Value {
        self.ok(&format!("elasticloadbalancing:{operation}"), input).await
    }

    /// Returns the error code of an ELBv2 call that must fail and change nothing.
    async fn code(&self, operation: &str, input: Value) -> &'static str {
        self.rejected(&format!("elasticloadbalancing:{operation}"), input).await.code.query_name()
    }

    async fn balancer(&self, name: &str, kind: &str) -> Value {
        let input = json!({"Name": name, "Type": kind, "Subnets": [subnet("a"), subnet("b")]});
        self.call("CreateLoadBalancer", input).await["LoadBalancers"][0]["LoadBalancerArn"].clone()
    }

    async fn group(&self, name: &str, changes: Value) -> Value {
        let input =
            json!({"Name": name, "Protocol": "HTTP", "Port": 8080, "VpcId": vpc("main"), "TargetType": "ip"});
        self.call("CreateTargetGroup", with(input, changes)).await["TargetGroups"][0]["TargetGroupArn"]
            .clone()
    }

    async fn listener(&self, balancer: &Value, changes: Value) -> Value {
        let input = json!({"LoadBalancerArn": balancer, "Protocol": "HTTP", "Port": 80, "DefaultActions": respond("404")});
        self.call("CreateListener", with(input, changes)).await["Listeners"][0]["ListenerArn"].clone()
    }

    async fn certificate(&self, domain: &str) -> Value {
        self.ok("acm:ImportCertificate", import(&params(domain))).await["CertificateArn"].clone()
    }
}

/// Lets the master accept requests for certificates. Its CA refuses all connections.
pub(crate) fn accept_terms(master: &Master) {
    let directory = Some("https://127.0.0.1:1/directory".to_owned());
    let settings = barque_services::AcmeSettings { accepts_terms: true, directory, skips_check: false };
    barque_services::configure_acme(&master.operations, settings);
}
