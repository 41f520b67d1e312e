//! What cannot be honoured is reported with its file and line.

use crate::Fixture;

#[test]
fn reports_every_problem_at_its_line() {
    let compose = "x-common: &common
  cgroup_parent: a
services:
  a:
    <<: *common
    image: ${IMAGE:?}
    ports:
      - 80:80
      - 10.0.0.1:81:81
    healthcheck:
      test: x
      retries: many
    networks: [undeclared]
    restart: sometimes
  b:
    image: i
    ports: ['80:81', 53/udp]
    volumes: ['./source:/app', './absent.conf:/a.conf']
    depends_on: [c]
    deploy:
      update_config:
        paralelism: 2
";
    let fixture = Fixture::new(compose)
        .with("source/main.py", "")
        .with("compose.override.yaml", "services:\n  b:\n    env_file: b.env\n    volumes_from: [a]")
        .with("b.env", "A=1\nB='\n");
    let expected = [
        "b.env:2 Error",
        "compose.override.yaml:4 Error services.b.volumes_from",
        "compose.yaml:2 Error services.a.cgroup_parent",
        "compose.yaml:4 Error services.a",
        "compose.yaml:6 Error services.a.image",
        "compose.yaml:9 Error services.a.ports",
        "compose.yaml:12 Error services.a.healthcheck.retries",
        "compose.yaml:13 Error services.a.networks.undeclared",
        "compose.yaml:14 Error services.a.restart",
        "compose.yaml:17 Error services.b.ports",
        "compose.yaml:18 Error services.b.volumes",
        "compose.yaml:18 Warning services.b.volumes",
        "compose.yaml:19 Error services.b.depends_on.c",
        "compose.yaml:22 Error services.b.deploy.update_config.paralelism",
    ];
    assert_eq!(fixture.diagnostics(), expected);
    assert!(barque_compose::load(&fixture.options).0.is_none());
}

#[test]
fn refuses_differences_that_affect_data() {
    let cases = [
        ("image: i, scale: 2, volumes: [/data]", "cannot each keep their own volume"),
        ("build: ., volumes: ['.:/app']", "would be lost"),
        ("image: i, restart: on-failure, deploy: {mode: global}", "always replaces"),
    ];
    for (keys, expected) in cases {
        let fixture = Fixture::new(&format!("services: {{a: {{{keys}}}}}")).with("Dockerfile", "");
        let (project, diagnostics) = barque_compose::load(&fixture.options);
        assert!(
            project.is_none() && diagnostics.iter().any(|it| it.message.contains(expected)),
            "{diagnostics:#?}"
        );
    }
}

#[test]
fn rejects_cycles_and_expansion_attacks() {
    let aliases: String = (1..30).map(|n| format!("x-{n}: &a{n} [*a{0}, *a{0}, *a{0}]\n", n - 1)).collect();
    let cases = [
        ("services: {a: {image: i, depends_on: [b]}, b: {image: i, links: [a]}}".to_owned(), "cycle"),
        ("services: {a: {image: i, extends: a}}".into(), "extends itself"),
        ("include: [compose.yaml]".into(), "does not include this one"),
        ("services: {a: {image: i, image: j}}".into(), "defined twice"),
        ("services: {a: [".into(), "invalid YAML"),
        (format!("x-0: &a0 {}\n{aliases}", "a".repeat(1000)), "too much data"),
        (format!("x: '{}{}'", "${A:-".repeat(50), "}".repeat(50)), "nested too deeply"),
    ];
    for (compose, expected) in cases {
        let (project, diagnostics) = barque_compose::load(&Fixture::new(&compose).options);
        assert!(
            project.is_none() && diagnostics.iter().any(|it| it.message.contains(expected)),
            "{diagnostics:#?}"
        );
    }
}

#[test]
fn rootless_agents_refuse_what_they_cannot_isolate() {
    let compose = "services:
  a: {image: i, networks: [back]}
  b: {image: i, ports: ['127.0.0.1:80:80']}
networks: {back: {internal: true}}";
    let mut fixture = Fixture::new(compose);
    assert_eq!(fixture.diagnostics(), ["compose.yaml:3 Warning services.b.ports"]);
    fixture.options.is_rootless = true;
    let expected = [
        "compose.yaml:2 Error services.a.networks.back",
        "compose.yaml:3 Error services.b.ports",
        "compose.yaml:3 Warning services",
    ];
    assert_eq!(fixture.diagnostics(), expected);
}

#[test]
fn site_needs_valid_domains_of_its_own_and_free_ports() {
    let site = "{image: i, x-barque-site: {domains: [a.example.com], port: 80}}";
    for (other, expected) in [
        (site, "is also a domain"),
        ("{image: i, ports: ['443:443']}", "a site needs port 443"),
        (
            "{image: i, x-barque-site: {domains: ['https://b.example.com'], port: 80}}",
            "expected a domain name",
        ),
        ("{image: i, x-barque-site: {domains: [b.example.com]}}", "the container's `port`"),
    ] {
        let fixture = Fixture::new(&format!("services:\n  a: {site}\n  b: {other}"));
        let (project, diagnostics) = barque_compose::load(&fixture.options);
        assert!(project.is_none() && format!("{diagnostics:?}").contains(expected), "{diagnostics:#?}");
    }
}
