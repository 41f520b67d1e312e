//! Cloud Map: namespaces, services and the instances that are registered through the API.

mod tasks;

use barque_model::VpcId;
use serde_json::{Value, json};

use crate::master::Master;

async fn ok(master: &Master, operation: &str, input: Value) -> Value {
    master.ok(&format!("servicediscovery:{operation}"), input).await
}

/// Returns the code of a call that must fail, followed by its message.
async fn error(master: &Master, operation: &str, input: Value) -> String {
    let error = master.rejected(&format!("servicediscovery:{operation}"), input).await;
    format!("{}: {}", error.code.json_name(), error.message)
}

/// Creates a namespace in `vpc`, or an HTTP namespace, and returns its ID.
async fn namespace(master: &Master, name: &str, vpc: Option<&str>) -> String {
    let operation = match vpc {
        Some(vpc) => ok(master, "CreatePrivateDnsNamespace", json!({"Name": name, "Vpc": vpc})).await,
        None => ok(master, "CreateHttpNamespace", json!({"Name": name})).await,
    };
    let operation = ok(master, "GetOperation", operation).await["Operation"].take();
    assert_eq!(operation["Status"], "SUCCESS");
    operation["Targets"]["NAMESPACE"].as_str().unwrap().to_owned()
}

fn service_input(namespace: &str, name: &str, kind: &str) -> Value {
    let records = json!({"DnsRecords": [{"Type": kind, "TTL": 10}]});
    json!({"Name": name, "NamespaceId": namespace, "DnsConfig": records, "HealthCheckCustomConfig": {}})
}

/// Creates a service with one record type, and returns its ARN.
async fn service(master: &Master, namespace: &str, name: &str, kind: &str) -> String {
    let created = ok(master, "CreateService", service_input(namespace, name, kind)).await;
    created["Service"]["Arn"].as_str().unwrap().to_owned()
}

fn default_vpc() -> String {
    VpcId::DEFAULT.to_string()
}

#[tokio::test]
async fn namespace_names_are_unique_in_each_vpc() {
    let master = Master::start().await;
    let input = json!({"Name": "shop.internal", "Vpc": default_vpc(), "CreatorRequestId": "1"});
    let first = ok(&master, "CreatePrivateDnsNamespace", input.clone()).await;
    assert_eq!(ok(&master, "CreatePrivateDnsNamespace", input).await, first, "a retry changes nothing");
    for (name, vpc, expected) in [
        ("SHOP.internal.", default_vpc(), "NamespaceAlreadyExists"),
        ("shop..internal", default_vpc(), "InvalidInput: The Name"),
        ("other.internal", VpcId(1).to_string(), "InvalidInput: The Vpc"),
    ] {
        let error = error(&master, "CreatePrivateDnsNamespace", json!({"Name": name, "Vpc": vpc})).await;
        assert!(error.starts_with(expected), "{error}");
    }
    let vpc = master.ok("ec2:CreateVpc", json!({"CidrBlock": "10.0.0.0/16"})).await;
    let second = namespace(&master, "shop.internal", vpc["Vpc"]["VpcId"].as_str()).await;
    let second = ok(&master, "GetNamespace", json!({"Id": second})).await["Namespace"].take();
    assert!(
        second["Properties"]["HttpProperties"]["HttpName"].as_str().unwrap().starts_with("shop.internal_")
    );
    let filter = json!({"Filters": [{"Name": "HTTP_NAME", "Values": ["shop.internal"]}]});
    assert_eq!(ok(&master, "ListNamespaces", filter).await["Namespaces"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn rejects_invalid_services_and_instances() {
    let master = Master::start().await;
    let dns = namespace(&master, "shop", Some(&default_vpc())).await;
    let http = namespace(&master, "api", None).await;
    let web = service(&master, &dns, "web", "SRV").await;
    let register =
        |id: &str, attributes: Value| json!({"ServiceId": web, "InstanceId": id, "Attributes": attributes});
    let valid = json!({"AWS_INSTANCE_IPV4": "192.0.2.1", "AWS_INSTANCE_PORT": "80"});
    ok(&master, "RegisterInstance", register("a", valid.clone())).await;
    let checked = json!({"Name": "a", "NamespaceId": dns, "HealthCheckConfig": {"Type": "HTTP"}});
    let retyped = json!({"Id": web, "Service": {"DnsConfig": {"DnsRecords": [{"Type": "A", "TTL": 1}]}}});
    for (operation, input, expected) in [
        ("CreateService", service_input(&dns, "WEB", "A"), "ServiceAlreadyExists"),
        ("CreateService", service_input(&dns, "a b", "A"), "The Name"),
        ("CreateService", service_input(&dns, "a", "CNAME"), "Type CNAME are not supported"),
        ("CreateService", service_input(&http, "a", "A"), "requires a DNS namespace"),
        ("CreateService", service_input("ns-missing", "a", "A"), "NamespaceNotFound"),
        ("CreateService", checked, "HealthCheckConfig"),
        ("UpdateService", retyped, "Only the TTL"),
        ("RegisterInstance", register("b", json!({"AWS_INSTANCE_IPV4": "192.0.2.1"})), "AWS_INSTANCE_PORT"),
        ("RegisterInstance", register("b", json!({"AWS_INSTANCE_IPV4": "host"})), "is not valid"),
        ("RegisterInstance", register("b", json!({"AWS_ALIAS_DNS_NAME": "a"})), "is not supported"),
        ("RegisterInstance", register("b:1", valid), "InstanceId"),
        ("DeregisterInstance", json!({"ServiceId": web, "InstanceId": "b"}), "InstanceNotFound"),
        ("DeleteService", json!({"Id": web}), "ResourceInUse"),
        ("DeleteNamespace", json!({"Id": dns}), "ResourceInUse"),
    ] {
        let error = error(&master, operation, input).await;
        assert!(error.contains(expected), "{operation}: {error}");
    }
}

#[tokio::test]
async fn discovers_instances_by_health_and_attributes() {
    let master = Master::start().await;
    let web = service(&master, &namespace(&master, "shop", Some(&default_vpc())).await, "web", "A").await;
    for (id, stage, health) in
        [("a", "beta", "HEALTHY"), ("b", "live", "HEALTHY"), ("c", "test", "UNHEALTHY")]
    {
        let attributes =
            json!({"AWS_INSTANCE_IPV4": "192.0.2.1", "AWS_INIT_HEALTH_STATUS": health, "stage": stage});
        ok(
            &master,
            "RegisterInstance",
            json!({"ServiceId": web, "InstanceId": id, "Attributes": attributes}),
        )
        .await;
    }
    let discover = async |mut input: Value| {
        (input["NamespaceName"], input["ServiceName"]) = ("shop".into(), "web".into());
        let found = ok(&master, "DiscoverInstances", input).await["Instances"].take();
        let mut ids: Vec<_> =
            found.as_array().unwrap().iter().map(|it| it["InstanceId"].as_str().unwrap()).collect();
        ids.sort_unstable();
        ids.concat()
    };
    for (input, expected) in [
        (json!({}), "ab"),
        (json!({"HealthStatus": "ALL"}), "abc"),
        (json!({"HealthStatus": "UNHEALTHY"}), "c"),
        (json!({"HealthStatus": "HEALTHY_OR_ELSE_ALL"}), "ab"),
        (json!({"HealthStatus": "HEALTHY_OR_ELSE_ALL", "QueryParameters": {"stage": "test"}}), "c"),
        (json!({"QueryParameters": {"stage": "other"}}), ""),
        (json!({"OptionalParameters": {"stage": "beta"}}), "a"),
        (json!({"OptionalParameters": {"stage": "other"}}), "ab"),
    ] {
        assert_eq!(discover(input.clone()).await, expected, "{input}");
    }
    let healthy = json!({"ServiceId": web, "InstanceId": "c", "Status": "HEALTHY"});
    ok(&master, "UpdateInstanceCustomHealthStatus", healthy).await;
    assert_eq!(discover(json!({})).await, "abc");
    let first = ok(&master, "ListInstances", json!({"ServiceId": web, "MaxResults": 2})).await;
    let rest = ok(&master, "ListInstances", json!({"ServiceId": web, "NextToken": first["NextToken"]})).await;
    assert_eq!(rest["Instances"][0]["Id"], "c");
}

#[tokio::test]
async fn purges_only_old_operations() {
    let master = Master::start().await;
    namespace(&master, "shop", None).await;
    let now_ms = master.operations.replica().now().0;
    for (later_ms, left) in [(1000, 1), (4_000_000, 0)] {
        barque_cloud_map::purge_operations(&master.operations, now_ms + later_ms).await.unwrap();
        assert_eq!(
            ok(&master, "ListOperations", json!({})).await["Operations"].as_array().unwrap().len(),
            left
        );
    }
}
