//! Root's CLI context on a master: an operator certificate and an administrator's access key.

use super::admin::Admin;
use super::layout;
use barque_cli::context::{AwsSettings, Context, Contexts, SYSTEM_FILE};
use barque_daemon::error::Error;
use barque_daemon::server::ServerConfig;
use barque_identity::CertificateAuthority;
use barque_operations::user::{ADMINISTRATOR, ADMINISTRATOR_ACCESS, ALLOW_ALL_DOCUMENT};
use barque_proto::control::v1::policy_service_client::PolicyServiceClient;
use barque_proto::control::v1::user_service_client::UserServiceClient;
use barque_proto::control::v1::{
    ChangeUserPoliciesRequest, CreateAccessKeyRequest, CreateUserRequest, DeleteAccessKeyRequest,
    DeleteUserRequest, GetPolicyRequest, GetUserRequest, PutPolicyRequest, UserView,
};
use std::path::Path;
use tonic::transport::Channel;
use tonic::{Code, Status};

const CONTEXT: &str = "default";
const OPERATOR_FILE: &str = "/etc/barque/operator.pem";
const CA_CERTIFICATE_FILE: &str = "/etc/barque/ca.pem";
/// The files that [`write()`] creates.
pub(super) const FILES: [&str; 3] = [SYSTEM_FILE, OPERATOR_FILE, CA_CERTIFICATE_FILE];

/// Writes the context, keeping its access key if that still exists. `masters` are gRPC addresses.
pub(super) async fn write(
    config: &ServerConfig,
    ca: &CertificateAuthority,
    admin: &Admin,
    masters: &[String],
) -> Result<(), Error> {
    let file = Path::new(SYSTEM_FILE);
    let mut contexts = Contexts::load(&layout::find(file).unwrap_or_else(|| file.to_owned()))?;
    let stored = contexts.contexts.remove(CONTEXT).and_then(|context| context.aws);
    let stored = stored.map(|aws| (aws.access_key_id, aws.secret_access_key));
    let key = access_key(admin.channel(&config.control_addr)?, config, stored).await;
    let (access_key_id, secret_access_key) = key
        .map_err(|status| format!("failed to create the administrator's access key: {}", status.message()))?;
    layout::write(Path::new(OPERATOR_FILE), admin.credentials.to_pem().as_bytes(), 0o600, (0, 0))?;
    layout::write(Path::new(CA_CERTIFICATE_FILE), ca.certificate_pem().as_bytes(), 0o644, (0, 0))?;
    let others = masters.iter().filter(|address| **address != config.control_addr);
    let context = Context {
        endpoints: [&config.control_addr]
            .into_iter()
            .chain(others)
            .map(|address| format!("https://{address}"))
            .collect(),
        identity: Some(OPERATOR_FILE.into()),
        aws: Some(AwsSettings {
            endpoint: format!("https://{}", config.aws_addr),
            region: config.region.clone(),
            ca_bundle: config.aws_certificate.is_none().then(|| CA_CERTIFICATE_FILE.into()),
            access_key_id,
            secret_access_key,
        }),
    };
    contexts.contexts.insert(CONTEXT.to_owned(), context);
    contexts.current.get_or_insert_with(|| CONTEXT.to_owned());
    contexts.save(file)?;
    FILES.into_iter().try_for_each(|file| layout::remove_file(&layout::retained(Path::new(file))))
}

/// Returns the user that belongs to one master. Masters cannot share a user, which has at most two keys.
fn own_user(master: &str) -> String {
    format!("{ADMINISTRATOR}-{master}").chars().take(64).collect()
}

/// Deletes the user that was created for a master that leaves.
pub(super) async fn delete_user(channel: Channel, master: &str) -> Result<(), Status> {
    match UserServiceClient::new(channel)
        .delete_user(DeleteUserRequest { name: own_user(master), ..Default::default() })
        .await
    {
        Err(status) if status.code() != Code::NotFound => Err(status),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Returns the ID and secret of an administrator's key: `stored` if it exists, or else a new one. The first
/// master uses the user `admin`, unless that already has a key that others may rely on.
async fn access_key(
    channel: Channel,
    config: &ServerConfig,
    stored: Option<(String, String)>,
) -> Result<(String, String), Status> {
    let mut users = UserServiceClient::new(channel.clone());
    let shared = get_user(&mut users, ADMINISTRATOR).await?.unwrap_or_default();
    let own = get_user(&mut users, &own_user(&config.name)).await?.unwrap_or_default();
    let exists = |id: &str| shared.access_keys.iter().chain(&own.access_keys).any(|key| key.id == id);
    if let Some(key) = stored.filter(|(id, _)| exists(id)) {
        return Ok(key);
    }
    let is_first = !config.masters.is_empty() && shared.access_keys.is_empty();
    let user = if is_first { ADMINISTRATOR.to_owned() } else { own_user(&config.name) };
    if let [oldest, _, ..] = own.access_keys.as_slice() {
        users
            .delete_access_key(DeleteAccessKeyRequest {
                access_key_id: oldest.id.clone(),
                ..Default::default()
            })
            .await?;
    }
    match users
        .create_user(CreateUserRequest { name: user.clone(), tags: Vec::new(), ..Default::default() })
        .await
    {
        Err(status) if status.code() != Code::AlreadyExists => return Err(status),
        Ok(_) | Err(_) => {}
    }
    let mut policies = PolicyServiceClient::new(channel);
    let name = ADMINISTRATOR_ACCESS.to_owned();
    match policies.get_policy(GetPolicyRequest { name: name.clone(), ..GetPolicyRequest::default() }).await {
        Ok(_) => {}
        Err(status) if status.code() == Code::NotFound => {
            policies
                .put_policy(PutPolicyRequest {
                    name: name.clone(),
                    document: ALLOW_ALL_DOCUMENT.into(),
                    ..Default::default()
                })
                .await?;
        }
        Err(status) => return Err(status),
    }
    let attach = ChangeUserPoliciesRequest {
        user: user.clone(),
        attached: vec![name],
        detached: Vec::new(),
        ..Default::default()
    };
    users.change_user_policies(attach).await?;
    let key =
        users.create_access_key(CreateAccessKeyRequest { user, ..Default::default() }).await?.into_inner();
    Ok((key.access_key_id, key.secret_access_key))
}

async fn get_user(users: &mut UserServiceClient<Channel>, name: &str) -> Result<Option<UserView>, Status> {
    match users.get_user(GetUserRequest { name: name.to_owned(), stale: false }).await {
        Ok(response) => Ok(response.into_inner().user),
        Err(status) if status.code() == Code::NotFound => Ok(None),
        Err(status) => Err(status),
    }
}
