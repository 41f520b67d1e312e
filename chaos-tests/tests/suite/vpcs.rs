//! Tests the isolation and egress of VPCs that were created through the EC2 API, with real containers.

use barque_proto::control::v1::{RegisterTaskDefinitionRequest, RunTaskRequest};
use barque_proto::types::v1::NetworkConfiguration;
use chaos_tests::api::Api;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, command_line, image, workload};
use serde_json::{Value, json};
use std::net::TcpListener;

/// The host's address as the routers of the VPCs see it, which is outside every VPC.
const OUTSIDE: &str = "169.254.192.1";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn vpcs_are_isolated_and_need_routes() {
    require(&[Need::Root]);

    check(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn docker_vpcs_are_isolated_and_need_routes() {
    require(&[Need::Docker, Need::Root]);

    check(Runtime::Docker).await;
}

struct World {
    installation: Installation,
    api: Api,
}

/// The IDs of a VPC with the range 10.0.0.0/16 and of its subnet.
struct Vpc {
    id: Value,
    subnet: Value,
}

impl World {
    async fn ec2(&self, action: &str, input: Value) -> Value {
        workload::invoke(&self.api, &format!("ec2:{action}"), input).await
    }

    async fn create_vpc(&self) -> Vpc {
        let id = self.ec2("CreateVpc", json!({"CidrBlock": "10.0.0.0/16"})).await["Vpc"]["VpcId"].take();
        let input = json!({"VpcId": id, "CidrBlock": "10.0.1.0/24", "AvailabilityZone": "us-east-1a"});
        Vpc { subnet: self.ec2("CreateSubnet", input).await["Subnet"]["SubnetId"].take(), id }
    }

    /// Runs a server whose page contains `family`, and returns the task's ID and address.
    async fn run(&self, vpc: &Vpc, family: &str, has_public_address: bool) -> (String, String) {
        let mut spec = workload::definition(&self.installation.image(), family, &["serve", "80", family]);
        spec.network_mode = "awsvpc".into();
        (spec.cpu_units, spec.memory_mib) = (Some(256), Some(512));
        let register = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
        self.api.task_definitions().register_task_definition(register).await.unwrap();
        let network = NetworkConfiguration {
            subnets: vec![vpc.subnet.as_str().unwrap().to_owned()],
            assign_public_ip: has_public_address,
            ..NetworkConfiguration::default()
        };
        let run = RunTaskRequest {
            task_definition: family.into(),
            launch_type: if has_public_address { "FARGATE" } else { "EC2" }.into(),
            network_configuration: Some(network),
            ..RunTaskRequest::default()
        };
        let started = self.api.tasks().run_task(run).await.unwrap().into_inner();
        let id = workload::id(started.tasks.first().unwrap_or_else(|| panic!("{started:?}")));
        let task = workload::wait_for_status(&self.api, &id, "RUNNING").await.task.unwrap();
        (id, task.interface.unwrap().address)
    }

    /// Waits until a command of the guest program in a task prints `expected`.
    async fn expect(&self, task: &str, arguments: &[&str], expected: &str) {
        wait::until(&format!("{arguments:?} prints {expected}"), TIMEOUT, async || {
            let arguments = [&["exec", task, "--", image::PROGRAM], arguments].concat();
            let output = command_line::run(&self.installation, &arguments);
            if String::from_utf8_lossy(&output.stdout).contains(expected) {
                Ok(())
            } else {
                Err(format!("{output:?}"))
            }
        })
        .await;
    }
}

async fn check(runtime: Runtime) {
    let installation = Installation::start(Options::new(runtime)).await;
    workload::load_image(&installation);
    let world = World { api: Api::first(&installation), installation };
    let red = world.create_vpc().await;
    let blue = world.create_vpc().await;
    let red_server = world.run(&red, "red", false).await;
    let blue_server = world.run(&blue, "blue", false).await;
    assert_eq!([&red_server.1, &blue_server.1], ["10.0.1.4"; 2]);
    let (public, _) = world.run(&red, "public", true).await;
    let (blue_client, _) = world.run(&blue, "client", false).await;
    world.expect(&public, &["ask", "http://10.0.1.4:80/"], "version red").await;
    world.expect(&blue_client, &["ask", "http://10.0.1.4:80/"], "version blue").await;

    // Metadata and names need no route.
    world.expect(&blue_client, &["ask", "http://169.254.170.2:80/v2/metadata"], &blue_client).await;
    workload::register_web(&world.installation, "web", "1").await;
    workload::create_service(&world.api, "web", "web", 1).await;
    wait::until("the name resolves", TIMEOUT, async || {
        let found = workload::lookup(&world.installation, &blue_client, "web.default.barque.internal");
        let is_address = |line: &String| line.parse::<std::net::Ipv4Addr>().is_ok();
        if found.iter().any(is_address) { Ok(()) } else { Err(format!("{found:?}")) }
    })
    .await;

    check_egress(&world, &red, &public, &red_server.0).await;
}

/// Checks each kind of default route with a task that has a public address and one that has none.
async fn check_egress(world: &World, vpc: &Vpc, public: &str, private: &str) {
    let listener = TcpListener::bind((OUTSIDE, 0)).unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    let expect = async |results: [&str; 2]| {
        for (task, result) in [public, private].into_iter().zip(results) {
            world.expect(task, &["reach", OUTSIDE, &port], result).await;
        }
    };
    expect(["silence", "silence"]).await;

    let gateway =
        world.ec2("CreateInternetGateway", json!({})).await["InternetGateway"]["InternetGatewayId"].take();
    world.ec2("AttachInternetGateway", json!({"InternetGatewayId": gateway, "VpcId": vpc.id})).await;
    let route_through = async |subnet: &Value, target: &str, id: &Value| {
        let table =
            world.ec2("CreateRouteTable", json!({"VpcId": vpc.id})).await["RouteTable"]["RouteTableId"]
                .take();
        world
            .ec2(
                "CreateRoute",
                json!({"RouteTableId": table, "DestinationCidrBlock": "0.0.0.0/0", target: id}),
            )
            .await;
        world.ec2("AssociateRouteTable", json!({"RouteTableId": table, "SubnetId": subnet})).await["AssociationId"].take()
    };
    let association = route_through(&vpc.subnet, "GatewayId", &gateway).await;
    expect(["reached", "silence"]).await;
    world.ec2("DisassociateRouteTable", json!({"AssociationId": association})).await;
    expect(["silence", "silence"]).await;

    let input = json!({"VpcId": vpc.id, "CidrBlock": "10.0.0.0/24", "AvailabilityZone": "us-east-1a"});
    let subnet = world.ec2("CreateSubnet", input).await["Subnet"]["SubnetId"].take();
    route_through(&subnet, "GatewayId", &gateway).await;
    let address = world.ec2("AllocateAddress", json!({})).await["AllocationId"].take();
    let mut created =
        world.ec2("CreateNatGateway", json!({"SubnetId": subnet, "AllocationId": address})).await;
    route_through(&vpc.subnet, "NatGatewayId", &created["NatGateway"]["NatGatewayId"].take()).await;
    expect(["reached", "reached"]).await;
}
