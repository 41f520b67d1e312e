//! The load balancers that Ingresses describe.

use super::{network, port, service};
use crate::load_balancer::certificates::Certificates;
use crate::load_balancer::objects::Ingress;
use crate::load_balancer::spec::Environment;
use barque_routing::elb::{Action, Certificate};
use expect_test::expect;
use serde_json::{Map, Value, json};

fn path(path_type: &str, path: &str, service: &str) -> Value {
    json!({"pathType": path_type, "path": path, "backend": {"service": {"name": service, "port": {"number": 80}}}})
}

fn ingress(name: &str, host: &str, paths: &[Value], annotations: &[(&str, &str)]) -> Ingress {
    let annotations =
        annotations.iter().map(|(key, value)| (format!("alb.ingress.kubernetes.io/{key}"), json!(value)));
    let metadata = json!({"namespace": "default", "name": name, "annotations": Map::from_iter(annotations)});

    let spec = json!({"rules": [{"host": host, "http": {"paths": paths}}]});
    serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap()
}

/// Lists the listeners and rules, with a certificate for `*.example.com` and the Service `web`.
fn show(members: &[&Ingress]) -> String {
    let certificate_pem =
        rcgen::generate_simple_self_signed(["*.example.com".to_owned()]).unwrap().cert.pem();
    let certificate = Certificate { uuid: "wildcard".into(), certificate_pem, ..Certificate::default() };
    let environment =
        Environment { network: &network(), certificates: &Certificates(vec![("arn".into(), certificate)]) };

    let services = [service("a", json!({"ports": [port(80, 0, "TCP")]}), &[])];
    let spec = match crate::load_balancer::ingress::spec(members, &services, &environment) {
        Ok(spec) => spec,
        Err(refusal) => return format!("{refusal}\n"),
    };

    let mut lines = spec.warnings.clone();
    for (listener, rules) in spec.listeners.values() {
        lines.push(
            format!("{} {} {}", listener.protocol().name(), listener.port, listener.default_certificate)
                .trim()
                .into(),
        );
        lines.extend(rules.iter().map(|rule| {
            let action = match rule.action.as_ref().unwrap() {
                Action::Forward(forward) => spec.groups[&forward.groups[0].target_group].1.service.clone(),
                Action::Redirect(redirect) => format!("port {}", redirect.port),
                Action::FixedResponse(response) => response.status.to_string(),
            };
            format!(
                "  {} {:?} -> {action}",
                rule.priority,
                Vec::from_iter(rule.conditions.iter().flat_map(|it| &it.values))
            )
        }));
    }
    lines.join("\n") + "\n"
}

#[test]
fn group_has_the_rules_of_its_members_in_order() {
    let https = ("listen-ports", r#"[{"HTTP": 80}, {"HTTPS": 443}]"#);
    let paths =
        [path("Prefix", "/", "web"), path("Prefix", "/api/", "missing"), path("Exact", "/api", "web")];
    let shop = ingress("a", "shop.example.com", &paths, &[https, ("ssl-redirect", "443")]);
    let first = [("group.order", "-1"), ("certificate-arn", "arn")];
    let assets = ingress("b", "", &[path("ImplementationSpecific", "/*.css", "web")], &first);

    expect![[r#"
        The Service default/missing or its TCP port does not exist, so its requests fail with 503.
        HTTP 80
          0 [] -> port 443
        HTTPS 443 wildcard
          1 ["/*.css"] -> web
          2 ["shop.example.com", "/api"] -> web
          3 ["shop.example.com", "/api", "/api/*"] -> 503
          4 ["shop.example.com", "/*"] -> web
          0 [] -> 404
    "#]]
    .assert_eq(&show(&[&shop, &assets]));
}

#[test]
fn refuses_what_it_cannot_honor() {
    let with = |annotation| ingress("a", "a.b.example.com", &[path("Prefix", "/", "web")], &[annotation]);
    let mut text = String::from_iter(
        [
            ("auth-type", "oidc"),
            ("target-type", "instance"),
            ("listen-ports", r#"[{"HTTPS": 443}]"#),
            ("ssl-redirect", "443"),
            ("group.name", "A"),
            ("load-balancer-attributes", "idle_timeout.timeout_seconds=0"),
        ]
        .map(|annotation| show(&[&with(annotation)])),
    );
    text += &show(&[&ingress("a", "", &[path("Prefix", "/*", "web")], &[])]);
    text += &show(&[&with(("target-type", "ip")), &with(("scheme", "internet-facing"))]);

    expect![[r#"
        The annotation alb.ingress.kubernetes.io/auth-type with the value 'oidc' is not supported. Remove or change it.
        Port 80 needs a node port, which must be the same for TCP and UDP, or the target type `ip`.
        ACM has no issued certificate for 'a.b.example.com'. Request or import one with `aws acm`; certificates in Secrets are not used.
        The annotation alb.ingress.kubernetes.io/ssl-redirect with the value '443' is not supported. Remove or change it.
        The annotation alb.ingress.kubernetes.io/group.name with the value 'A' is not supported. Remove or change it.
        The annotation alb.ingress.kubernetes.io/load-balancer-attributes with the value 'idle_timeout.timeout_seconds=0' is not supported. Remove or change it.
        The path '/*' must have at most 126 ASCII characters, and wildcards only if it is ImplementationSpecific.
        The Ingresses of the group disagree about the annotation alb.ingress.kubernetes.io/scheme.
    "#]].assert_eq(&text);
}
