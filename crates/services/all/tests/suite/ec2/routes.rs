//! Routes and gateways, and the egress modes that follow from them.

use barque_model::Egress;
use serde_json::{Value, json};

use super::{assert_fails, create_subnet, create_vpc, filter, text};
use crate::master::Master;

/// A VPC with an attached internet gateway and a NAT gateway in `public`, but without routes.
struct Network {
    master: Master,
    vpc: String,
    public: String,
    private: String,
    internet_gateway: String,
    address: String,
    nat_gateway: String,
    main_table: String,
    table: String,
}

impl Network {
    async fn create() -> Self {
        let master = Master::start().await;
        let vpc = create_vpc(&master).await;
        let public = create_subnet(&master, &vpc, 0).await;
        let private = create_subnet(&master, &vpc, 1).await;
        let internet_gateway =
            text(&master, "CreateInternetGateway", json!({}), "/InternetGateway/InternetGatewayId").await;
        master
            .ok("ec2:AttachInternetGateway", json!({"VpcId": vpc, "InternetGatewayId": internet_gateway}))
            .await;
        let address = text(&master, "AllocateAddress", json!({}), "/AllocationId").await;
        let input = json!({"SubnetId": public, "AllocationId": address, "ClientToken": "token"});
        let nat_gateway = text(&master, "CreateNatGateway", input, "/NatGateway/NatGatewayId").await;
        let main_table =
            text(&master, "DescribeRouteTables", filter("vpc-id", &[&vpc]), "/RouteTables/0/RouteTableId")
                .await;
        let table =
            text(&master, "CreateRouteTable", json!({"VpcId": vpc}), "/RouteTable/RouteTableId").await;
        Self { master, vpc, public, private, internet_gateway, address, nat_gateway, main_table, table }
    }

    fn egress(&self, subnet: &str) -> Egress {
        self.master
            .operations
            .replica()
            .with_state(|state| state.network().subnet(subnet.parse().unwrap()).unwrap().egress)
    }

    fn modes(&self) -> [Egress; 2] {
        [self.egress(&self.public), self.egress(&self.private)]
    }
}

fn route(table: &str, member: &str, target: &str) -> Value {
    json!({"RouteTableId": table, "DestinationCidrBlock": "0.0.0.0/0", member: target})
}

#[tokio::test]
async fn egress_follows_routes_associations_and_gateways() {
    let network = Network::create().await;
    let Network { master, vpc, public, internet_gateway, nat_gateway, main_table, table, .. } = &network;
    master.ok("ec2:CreateRoute", route(main_table, "NatGatewayId", nat_gateway)).await;
    master.ok("ec2:CreateRoute", route(table, "GatewayId", internet_gateway)).await;
    assert_eq!(network.modes(), [Egress::None; 2], "the NAT gateway's subnet is not public yet");

    let association = json!({"RouteTableId": table, "SubnetId": public});
    let id = text(master, "AssociateRouteTable", association.clone(), "/AssociationId").await;
    assert_eq!(network.modes(), [Egress::InternetGateway, Egress::Nat]);
    assert_eq!(network.egress(&create_subnet(master, vpc, 2).await), Egress::Nat);
    master.ok("ec2:DisassociateRouteTable", json!({"AssociationId": id})).await;
    assert_eq!(network.modes(), [Egress::None; 2]);
    master.ok("ec2:AssociateRouteTable", association).await;

    master.ok("ec2:DeleteNatGateway", json!({"NatGatewayId": nat_gateway})).await;
    assert_eq!(network.modes(), [Egress::InternetGateway, Egress::None]);
    let broken = filter("route.state", &["blackhole"]);
    assert_eq!(&text(master, "DescribeRouteTables", broken, "/RouteTables/0/RouteTableId").await, main_table);
    master.ok("ec2:ReplaceRoute", route(main_table, "GatewayId", internet_gateway)).await;
    assert_eq!(network.modes(), [Egress::InternetGateway; 2]);

    let attachment = json!({"VpcId": vpc, "InternetGatewayId": internet_gateway});
    master.ok("ec2:DetachInternetGateway", attachment.clone()).await;
    assert_eq!(network.modes(), [Egress::None; 2]);
    master.ok("ec2:AttachInternetGateway", attachment).await;
    master
        .ok("ec2:DeleteRoute", json!({"RouteTableId": main_table, "DestinationCidrBlock": "0.0.0.0/0"}))
        .await;
    assert_eq!(network.modes(), [Egress::InternetGateway, Egress::None]);

    let main = json!({"RouteTableIds": [main_table]});
    let pointer = "/RouteTables/0/Associations/0/RouteTableAssociationId";
    let id = text(master, "DescribeRouteTables", main, pointer).await;
    assert_fails(master, "DisassociateRouteTable", json!({"AssociationId": id}), "InvalidParameterValue")
        .await;
    master.ok("ec2:ReplaceRouteTableAssociation", json!({"AssociationId": id, "RouteTableId": table})).await;
    assert_eq!(network.modes(), [Egress::InternetGateway; 2]);
    master.ok("ec2:DeleteRouteTable", json!({"RouteTableId": main_table})).await;
}

#[tokio::test]
async fn rejects_conflicts_and_routes_that_cannot_be_enforced() {
    let Network { master, vpc, public, private, internet_gateway, address, nat_gateway, main_table, table } =
        Network::create().await;
    let other_vpc = create_vpc(&master).await;
    let foreign =
        text(&master, "CreateRouteTable", json!({"VpcId": other_vpc}), "/RouteTable/RouteTableId").await;
    master.ok("ec2:CreateRoute", route(&table, "GatewayId", &internet_gateway)).await;
    master.ok("ec2:AssociateRouteTable", json!({"RouteTableId": table, "SubnetId": public})).await;
    let repeated = json!({"SubnetId": public, "AllocationId": address, "ClientToken": "token"});
    assert_eq!(text(&master, "CreateNatGateway", repeated, "/NatGateway/NatGatewayId").await, nat_gateway);

    let narrow = json!({"RouteTableId": main_table, "DestinationCidrBlock": "8.8.8.0/24", "GatewayId": internet_gateway});
    let reused_token = json!({"SubnetId": private, "AllocationId": address, "ClientToken": "token"});
    for (operation, input, code) in [
        ("CreateRoute", narrow, "UnsupportedOperation"),
        ("CreateRoute", route(&main_table, "VpcPeeringConnectionId", "pcx-1"), "InvalidParameterValue"),
        ("CreateRoute", route(&main_table, "GatewayId", "vgw-1"), "InvalidGatewayID.NotFound"),
        ("CreateRoute", route(&table, "NatGatewayId", &nat_gateway), "RouteAlreadyExists"),
        ("CreateRoute", route(&foreign, "NatGatewayId", &nat_gateway), "InvalidParameterValue"),
        ("ReplaceRoute", route(&main_table, "NatGatewayId", &nat_gateway), "InvalidRoute.NotFound"),
        (
            "AssociateRouteTable",
            json!({"RouteTableId": main_table, "SubnetId": public}),
            "Resource.AlreadyAssociated",
        ),
        (
            "AssociateRouteTable",
            json!({"RouteTableId": foreign, "SubnetId": private}),
            "InvalidParameterValue",
        ),
        (
            "CreateNatGateway",
            json!({"SubnetId": private, "AllocationId": address}),
            "Resource.AlreadyAssociated",
        ),
        ("CreateNatGateway", reused_token, "IdempotentParameterMismatch"),
        ("ReleaseAddress", json!({"AllocationId": address}), "InvalidIPAddress.InUse"),
        ("DeleteSubnet", json!({"SubnetId": public}), "DependencyViolation"),
        ("DeleteRouteTable", json!({"RouteTableId": table}), "DependencyViolation"),
        ("DeleteRouteTable", json!({"RouteTableId": main_table}), "DependencyViolation"),
        ("DeleteInternetGateway", json!({"InternetGatewayId": internet_gateway}), "DependencyViolation"),
        (
            "DetachInternetGateway",
            json!({"InternetGatewayId": internet_gateway, "VpcId": vpc}),
            "DependencyViolation",
        ),
        ("DeleteVpc", json!({"VpcId": other_vpc}), "DependencyViolation"),
    ] {
        assert_fails(&master, operation, input, code).await;
    }
}

#[tokio::test]
async fn subnets_created_during_a_route_change_get_its_egress() {
    let network = Network::create().await;
    let Network { master, vpc, internet_gateway, main_table, .. } = &network;
    let subnets = futures::future::join_all((2..8).map(|number| create_subnet(master, vpc, number)));
    let (subnets, _) =
        tokio::join!(subnets, master.ok("ec2:CreateRoute", route(main_table, "GatewayId", internet_gateway)));
    assert!(subnets.iter().all(|subnet| network.egress(subnet) == Egress::InternetGateway));
}
