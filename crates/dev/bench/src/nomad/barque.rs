//! Three masters and one agent with the `oci` runtime. Writes and reads are signed AWS requests for a tag of
//! the cluster.

use super::{Cluster, TASK_MEMORY_MIB};
use crate::api::ecs_request;
use crate::control::{Control, TIMEOUT, small_container, status_message, until};
use crate::options::BenchOptions;
use crate::peers::{Access, CLUSTER, Masters};
use crate::processes::shims;
use crate::start::{IMAGE, prepare};
use anyhow::Context;
use aws_credential_types::Credentials;
use barque_proto::control::v1::CreateServiceRequest;
use barque_proto::types::v1::ContainerDefinition;
use http::Request;
use serde_json::{Value, json};
use std::time::Duration;
use tonic::transport::Endpoint;

const FAMILY: &str = "bench";

pub(super) struct Barque {
    masters: Masters,
    access: Access,
    /// A connection to each master, which reconnects after a restart.
    controls: Vec<Control>,
}

impl Barque {
    pub(super) async fn start(options: &BenchOptions) -> anyhow::Result<Self> {
        let arguments = ["--agents", "1", "--runtime", "oci"];
        let masters = Masters::start_with(options.program.clone(), &arguments).await?;
        prepare(masters.directory())?;
        let connect =
            |address| anyhow::Ok(Control { channel: Endpoint::from_shared(address)?.connect_lazy() });
        let controls = masters.addresses().into_iter().map(connect).collect::<anyhow::Result<Vec<_>>>()?;
        let container = ContainerDefinition { memory_mib: Some(TASK_MEMORY_MIB), ..small_container(IMAGE) };
        controls[0].register(FAMILY, "host", container).await?;
        Ok(Self { access: masters.access()?, masters, controls })
    }

    pub(super) async fn stop(self) -> anyhow::Result<()> {
        drop(self.controls);
        self.masters.stop().await
    }

    fn request(&self, server: usize, action: &str, body: &Value) -> anyhow::Result<Request<String>> {
        let Access { aws, access_key_id, secret_access_key, region } = &self.access;
        let credentials = Credentials::new(access_key_id, secret_access_key, None, None, "bench");
        Ok(ecs_request(&credentials, region, &aws[server], action, body)?.map(|_| body.to_string()))
    }
}

impl Cluster for Barque {
    fn servers(&self) -> Vec<u32> {
        self.masters.processes()
    }

    fn worker(&self) -> anyhow::Result<Vec<u32>> {
        let helpers = shims(self.masters.directory()).into_iter().map(|(pid, _)| pid);
        Ok(helpers.chain([self.masters.agent()?]).collect())
    }

    async fn leader(&self) -> anyhow::Result<usize> {
        let is_healthy = async || Ok(self.controls[0].status().await?.failure_tolerance > 0);
        until("all masters are healthy", (TIMEOUT, Duration::from_millis(50)), is_healthy).await?;
        self.masters.leader().await.context("the masters have no leader")
    }

    fn write(&self, server: usize, value: &str) -> anyhow::Result<Request<String>> {
        let body = json!({ "resourceArn": CLUSTER, "tags": [{ "key": "value", "value": value }] });
        self.request(server, "TagResource", &body)
    }

    fn read(&self, server: usize) -> anyhow::Result<Request<String>> {
        self.request(server, "ListTagsForResource", &json!({ "resourceArn": CLUSTER }))
    }

    async fn create(&self, leader: usize, name: &str, count: u32) -> anyhow::Result<()> {
        let request = CreateServiceRequest {
            name: name.to_owned(),
            task_definition: FAMILY.to_owned(),
            desired_count: count,
            ..CreateServiceRequest::default()
        };
        self.controls[leader].create_service(request).await
    }

    async fn running(&self, leader: usize, name: &str) -> anyhow::Result<u32> {
        Ok(self.controls[leader].service(name).await.map_err(status_message)?.running_count)
    }

    fn restart(&mut self, _server: usize) -> anyhow::Result<()> {
        Ok(())
    }
}
