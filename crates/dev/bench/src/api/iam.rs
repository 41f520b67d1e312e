//! An IAM user and a role session whose calls are authorized by several policies.

use super::aws::{connect, send, signed};
use crate::peers::Access;
use anyhow::Context;
use aws_credential_types::Credentials;
use serde_json::{Value, json};

const NAME: &str = "bench";

/// The credentials that sign requests.
pub(super) struct Principals {
    pub(super) administrator: Credentials,
    pub(super) user: Credentials,
    pub(super) session: Credentials,
}

impl Principals {
    /// Creates the user and the role, each with [`policies`], and assumes the role.
    pub(super) async fn create(access: &Access) -> anyhow::Result<Self> {
        let administrator = credentials(&access.access_key_id, &access.secret_access_key, None);
        let iam = async |action: &str, parameters: &[(&str, &str)]| {
            query(access, &administrator, ("iam", "2010-05-08"), action, parameters).await
        };
        let user_arn = element(&iam("CreateUser", &[("UserName", NAME)]).await?, "Arn")?;
        let trust = json!([{"Effect": "Allow", "Action": "sts:AssumeRole", "Principal": {"AWS": user_arn}}]);
        let role =
            iam("CreateRole", &[("RoleName", NAME), ("AssumeRolePolicyDocument", &document(&trust))]).await?;
        let role_arn = element(&role, "Arn")?;
        for (number, statements) in policies().iter().enumerate() {
            let name = format!("{NAME}-{number}");
            let document = document(statements);
            let policy = iam("CreatePolicy", &[("PolicyName", &name), ("PolicyDocument", &document)]).await?;
            let arn = element(&policy, "Arn")?;
            iam("AttachUserPolicy", &[("UserName", NAME), ("PolicyArn", &arn)]).await?;
            iam("AttachRolePolicy", &[("RoleName", NAME), ("PolicyArn", &arn)]).await?;
        }
        let user = parse_credentials(&iam("CreateAccessKey", &[("UserName", NAME)]).await?)?;
        let parameters = [("RoleArn", role_arn.as_str()), ("RoleSessionName", NAME)];
        let session = query(access, &user, ("sts", "2011-06-15"), "AssumeRole", &parameters).await?;
        Ok(Self { session: parse_credentials(&session)?, administrator, user })
    }
}

/// Returns the statements of five policies, with wildcards, a condition, a variable and a `Deny`.
fn policies() -> [Value; 5] {
    let allow = |actions: &[&str], resource: &str| json!({"Effect": "Allow", "Action": actions, "Resource": resource});
    let mut read = allow(&["ecs:List*", "ecs:DescribeServices", "ecs:DescribeTasks"], "arn:aws:ecs:*:*:*");
    read["Condition"] = json!({"ArnLike": {"ecs:cluster": "arn:aws:ecs:*:*:cluster/default"}});
    let logs =
        allow(&["logs:CreateLogStream", "logs:PutLogEvents", "logs:GetLogEvents", "logs:Describe*"], "*");
    let images =
        allow(&["ecr:GetAuthorizationToken", "ecr:BatchGetImage", "ecr:GetDownloadUrlForLayer"], "*");
    let own = allow(&["ssm:GetParameter*"], "arn:aws:ssm:*:*:parameter/${aws:PrincipalTag/team, 'none'}/*");
    let deny = json!({"Effect": "Deny", "Action": ["ecs:Delete*", "ecs:Deregister*"], "Resource": "*"});
    // Without this permission, `barque dev` throttles a principal at ECS's 20 calls per second. Checking it adds a
    // second policy evaluation to each call above that rate.
    let unthrottled = allow(&["iam:CreatePolicyVersion"], "*");
    [json!([read]), json!([logs, images]), json!([own]), json!([deny]), json!([unthrottled])]
}

fn document(statements: &Value) -> String {
    json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}

/// Makes an awsQuery call to the first master and returns the XML response.
async fn query(
    access: &Access,
    credentials: &Credentials,
    (service, version): (&str, &str),
    action: &str,
    parameters: &[(&str, &str)],
) -> anyhow::Result<String> {
    let encode = |(name, value): &(&str, &str)| {
        format!("{name}={}", percent_encoding::utf8_percent_encode(value, percent_encoding::NON_ALPHANUMERIC))
    };
    let form =
        [("Action", action), ("Version", version)].iter().chain(parameters).map(encode).collect::<Vec<_>>();
    let address = access.aws.first().context("no master is available")?;
    let headers = [("content-type", "application/x-www-form-urlencoded")];
    let request = signed(credentials, (&access.region, service), address, &headers, form.join("&"))?;
    let body = send(&connect(), request).await.with_context(|| format!("{service}:{action} failed"))?;
    Ok(String::from_utf8(body.into())?)
}

/// Returns the text of the first element with this name. ARNs and credentials have no characters that XML escapes.
fn element(xml: &str, name: &str) -> anyhow::Result<String> {
    let text = xml.split_once(&format!("<{name}>")).and_then(|(_, rest)| rest.split_once('<'));
    Ok(text.with_context(|| format!("the response has no element {name}"))?.0.to_owned())
}

fn parse_credentials(xml: &str) -> anyhow::Result<Credentials> {
    let token = element(xml, "SessionToken").ok();
    Ok(credentials(&element(xml, "AccessKeyId")?, &element(xml, "SecretAccessKey")?, token))
}

fn credentials(id: &str, secret: &str, token: Option<String>) -> Credentials {
    Credentials::new(id, secret, token, None, NAME)
}
