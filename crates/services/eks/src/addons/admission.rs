//! The admission policies of every cluster. They direct pods to their credentials, and warn about objects that have no
//! effect.
//!
//! The API servers evaluate policies themselves. Unlike a webhook, they therefore work while the masters are down.

use super::Objects;
use crate::auth::POD_IDENTITY_AUDIENCE;
use barque_model::webhook::{POD_ENDPOINT, endpoint_variables};
use serde_json::{Value, json};

/// The ConfigMap in `kube-system` that has a key `NAMESPACE.SERVICE_ACCOUNT` for each Pod Identity association. It
/// only selects the pods that get a token; the masters decide which role that token is exchanged for.
pub(super) const ASSOCIATIONS: &str = "barque-pod-identity";

const GROUP: &str = "admissionregistration.k8s.io";
const ROLE_ANNOTATION: &str = "eks.amazonaws.com/role-arn";
const SERVICE_ACCOUNT: &str = "object.spec.?serviceAccountName.orValue('default')";
const TOKEN_LIFETIME_S: u32 = 24 * 3600;

/// How one of the two mechanisms changes a pod. The names and paths are those of AWS.
struct Injection<'a> {
    name: &'a str,
    parameter_kind: &'a str,
    /// Selects the objects that a CEL expression knows as `params`.
    parameters: Value,
    /// The CEL condition for a pod to be changed.
    condition: String,
    volume: &'a str,
    directory: &'a str,
    file: &'a str,
    audience: &'a str,
    /// The variable that names the token's file.
    file_variable: &'a str,
    /// Another variable, and the CEL expression for its value.
    variable: (&'a str, String),
}

pub(super) fn policies(region: &str) -> Objects {
    let annotations = "params.metadata.?annotations.orValue({})";
    let web_identity = Injection {
        name: "barque-service-account-roles",
        parameter_kind: "ServiceAccount",
        parameters: json!({"selector": {}, "parameterNotFoundAction": "Allow"}),
        condition: format!(
            "params.metadata.name == {SERVICE_ACCOUNT} && '{ROLE_ANNOTATION}' in {annotations}"
        ),
        volume: "aws-iam-token",
        directory: "/var/run/secrets/eks.amazonaws.com/serviceaccount",
        file: "token",
        audience: "sts.amazonaws.com",
        file_variable: "AWS_WEB_IDENTITY_TOKEN_FILE",
        variable: ("AWS_ROLE_ARN", format!("string({annotations}['{ROLE_ANNOTATION}'])")),
    };
    let pod_identity = Injection {
        name: "barque-pod-identity",
        parameter_kind: "ConfigMap",
        parameters: json!({"namespace": "kube-system", "name": ASSOCIATIONS, "parameterNotFoundAction": "Allow"}),
        condition: format!("(request.namespace + '.' + {SERVICE_ACCOUNT}) in params.?data.orValue({{}})"),
        volume: "eks-pod-identity-token",
        directory: "/var/run/secrets/pods.eks.amazonaws.com/serviceaccount",
        file: "eks-pod-identity-token",
        audience: POD_IDENTITY_AUDIENCE,
        file_variable: "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
        variable: ("AWS_CONTAINER_CREDENTIALS_FULL_URI", format!("'http://{POD_ENDPOINT}/v1/credentials'")),
    };

    let network_policies = warning(
        "barque-network-policies",
        ("networking.k8s.io", "networkpolicies"),
        "false",
        "Barque does not enforce NetworkPolicies, so this one has no effect unless you have installed a policy engine",
    );
    let aws_auth = warning(
        "barque-aws-auth",
        ("", "configmaps"),
        "request.namespace != 'kube-system' || object.metadata.name != 'aws-auth'",
        "Barque ignores the aws-auth ConfigMap. Grant access with `aws eks create-access-entry`",
    );

    [web_identity.objects(region), pod_identity.objects(region), network_policies, aws_auth]
        .into_iter()
        .flatten()
        .collect()
}

impl Injection<'_> {
    fn objects(&self, region: &str) -> [(String, Value); 2] {
        let is_new = format!("!object.spec.?volumes.orValue([]).exists(it, it.name == '{}')", self.volume);
        let mutations = [
            self.volume_patch(),
            self.container_patches("containers", region),
            self.container_patches("initContainers", region),
        ];

        // An apply configuration would be shorter, but it rejects a container that has a variable twice.
        let policy = json!({
            "paramKind": {"apiVersion": "v1", "kind": self.parameter_kind},
            "matchConstraints": constraints(("", "pods"), &["CREATE"]),
            "matchConditions": [{"name": "has-role", "expression": format!("{} && {is_new}", self.condition)}],
            "mutations": mutations.map(|expression| json!({"patchType": "JSONPatch", "jsonPatch": {"expression": expression}})),
            "reinvocationPolicy": "Never",
            "failurePolicy": "Fail",
        });
        bound(("Mutating", "v1alpha1"), self.name, policy, json!({"paramRef": self.parameters}))
    }

    fn volume_patch(&self) -> String {
        let Self { volume, audience, file, .. } = self;
        let token = format!(
            "{{'audience': dyn('{audience}'), 'expirationSeconds': dyn({TOKEN_LIFETIME_S}), 'path': dyn('{file}')}}"
        );
        let volume = format!(
            "{{'name': dyn('{volume}'), 'projected': dyn({{'sources': [{{'serviceAccountToken': {token}}}]}})}}"
        );

        format!(
            "[JSONPatch{{op: 'add', path: '/spec/volumes', value: object.spec.?volumes.orValue([]) + [{volume}]}}]"
        )
    }

    /// Returns the patches for the pod's list of containers `list`. What a container sets itself takes precedence.
    fn container_patches(&self, list: &str, region: &str) -> String {
        let Self { volume, directory, file, .. } = self;
        let own = [
            (self.file_variable.to_owned(), format!("'{directory}/{file}'")),
            (self.variable.0.to_owned(), self.variable.1.clone()),
            ("AWS_REGION".to_owned(), format!("'{region}'")),
            ("AWS_DEFAULT_REGION".to_owned(), format!("'{region}'")),
        ];
        let endpoints = endpoint_variables().chain(["AWS_ENDPOINT_URL_ECS".to_owned()]);
        let variables =
            own.into_iter().chain(endpoints.map(|name| (name, format!("'http://{POD_ENDPOINT}'"))));
        let variables =
            Vec::from_iter(variables.map(|(name, value)| format!("{{'name': '{name}', 'value': {value}}}")));

        let append = |member: &str, key: &str, items: String| {
            let current = format!("container.?{member}.orValue([])");
            format!(
                "object.spec.?{list}.orValue([]).transformList(index, container, JSONPatch{{op: 'add', \
                 path: '/spec/{list}/' + string(index) + '/{member}', \
                 value: {current} + [{items}].filter(new, !{current}.exists(old, old.{key} == new.{key}))}})"
            )
        };
        let mount =
            format!("{{'name': dyn('{volume}'), 'mountPath': dyn('{directory}'), 'readOnly': dyn(true)}}");
        format!(
            "{} + {}",
            append("env", "name", variables.join(", ")),
            append("volumeMounts", "mountPath", mount)
        )
    }
}

/// Returns the objects that warn a client about a write unless the CEL expression `is_effective` is true.
fn warning(name: &str, resource: (&str, &str), is_effective: &str, message: &str) -> [(String, Value); 2] {
    let policy = json!({
        "matchConstraints": constraints(resource, &["CREATE", "UPDATE"]),
        "validations": [{"expression": is_effective, "message": message}],
        "failurePolicy": "Ignore",
    });
    bound(("Validating", "v1"), name, policy, json!({"validationActions": ["Warn"]}))
}

fn constraints((group, resource): (&str, &str), operations: &[&str]) -> Value {
    json!({"resourceRules": [{"apiGroups": [group], "apiVersions": ["v1"], "resources": [resource], "operations": operations}]})
}

/// Returns a policy and its binding, given their specifications.
fn bound(
    (effect, version): (&str, &str),
    name: &str,
    policy: Value,
    mut binding: Value,
) -> [(String, Value); 2] {
    binding["policyName"] = name.into();

    [("Policy", "policies", policy), ("PolicyBinding", "policybindings", binding)].map(|(kind, plural, spec)| {
        let path = format!("/apis/{GROUP}/{version}/{}admission{plural}/{name}", effect.to_ascii_lowercase());
        let kind = format!("{effect}Admission{kind}");
        (path, json!({"apiVersion": format!("{GROUP}/{version}"), "kind": kind, "metadata": {"name": name}, "spec": spec}))
    })
}
