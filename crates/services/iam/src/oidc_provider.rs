//! OpenID Connect identity providers.

use barque_aws_protocol::shape::{Empty, Timestamp};
use barque_service_kit::{
    Access, Caller, Error, Kind, Mutation, Query, Resource, Service, Transaction, View,
};

use crate::entity::{self, Entity};
use crate::shapes::{OpenIDConnectProviderListEntry, code, op};
use crate::stored::OidcProvider;
use crate::{DESCRIPTORS, tags};

const CLIENT_IDS_MAX: usize = 100;
const THUMBPRINTS_MAX: usize = 5;

impl Resource for OidcProvider {
    const KIND: &'static str = "iam:oidc-provider";
    const QUOTA: u32 = 100;

    fn id(&self) -> String {
        entity::id(&self.name)
    }
}

impl Entity for OidcProvider {
    const TYPE: &'static str = "oidc-provider";
    const TAG_ACTION: &'static str = "iam:TagOpenIDConnectProvider";
    const IS_ADDRESSED_BY_ARN: bool = true;

    fn name(&self) -> &str {
        &self.name
    }

    fn path(&self) -> &str {
        "/"
    }

    fn name_in(resource: &str) -> &str {
        resource
    }
}

impl OidcProvider {
    fn add_client_id(&mut self, client_id: &str) -> Result<(), Error> {
        if !self.client_ids.iter().any(|existing| existing == client_id) {
            self.client_ids.push(client_id.to_owned());
        }
        if self.client_ids.len() > CLIENT_IDS_MAX {
            return Err(entity::limit_exceeded("ClientIdsPerOpenIdConnectProvider", CLIENT_IDS_MAX));
        }
        Ok(())
    }

    fn set_thumbprints(&mut self, thumbprints: &[String]) -> Result<(), Error> {
        let is_hexadecimal = |text: &String| text.bytes().all(|byte| byte.is_ascii_hexdigit());
        if thumbprints.len() > THUMBPRINTS_MAX || !thumbprints.iter().all(is_hexadecimal) {
            let message = format!("Specify at most {THUMBPRINTS_MAX} thumbprints of 40 hexadecimal digits.");
            return Err(Error::new(code::INVALID_INPUT, message));
        }
        self.thumbprints = thumbprints.to_vec();
        Ok(())
    }
}

/// Returns the URL without its scheme. As OpenID Connect requires, it has no user, query or fragment.
fn parse_url(url: &str) -> Result<&str, Error> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~:/%+=,".contains(&byte);
    let is_valid = |name: &&str| name.starts_with(char::is_alphanumeric) && name.bytes().all(is_allowed);
    url.strip_prefix("https://").filter(is_valid).ok_or_else(|| {
        Error::invalid(
            "Invalid Open ID Connect Provider URL. It must have the form https://HOST or https://HOST/PATH.",
        )
    })
}

fn access(view: &View<'_>, arn: &str) -> Result<Vec<Access>, Error> {
    Ok(vec![entity::access::<OidcProvider>(view, arn)?])
}

fn update(
    tx: &mut Transaction<'_>,
    arn: &str,
    change: impl FnOnce(&mut OidcProvider) -> Result<(), Error>,
) -> Result<Empty, Error> {
    let mut provider = entity::find::<OidcProvider>(tx, arn)?.value;
    change(&mut provider)?;
    tx.put(&provider)?;
    Ok(Empty {})
}

impl Mutation for op::CreateOpenIDConnectProvider {
    const FIELDS: &'static [&'static str] = &["Url", "ClientIDList", "ThumbprintList", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let arn = entity::arn::<OidcProvider>(view.scope(), "/", parse_url(&input.url)?);
        Ok(entity::access_to_create::<OidcProvider>(Access::on(arn), input.tags.as_deref()))
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let name = parse_url(&input.url)?.to_owned();
        let mut provider = OidcProvider { name, created_at_ms: tx.now().0, ..OidcProvider::default() };
        input.client_id_list.iter().flatten().try_for_each(|client_id| provider.add_client_id(client_id))?;
        provider.set_thumbprints(input.thumbprint_list.as_deref().unwrap_or_default())?;
        let provider = entity::create(tx, &provider, input.tags.as_deref())?;
        let arn = Some(provider.arn(tx.scope()));
        Ok(Self::Output { open_id_connect_provider_arn: arn, tags: tags::to_shapes(&provider.tags) })
    }
}

impl Query for op::GetOpenIDConnectProvider {
    const FIELDS: &'static [&'static str] = &["OpenIDConnectProviderArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.open_id_connect_provider_arn)
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let provider = entity::find::<OidcProvider>(view, &input.open_id_connect_provider_arn)?;
        Ok(Self::Output {
            tags: tags::to_shapes(&provider.tags),
            create_date: Some(Timestamp::from_ms(provider.created_at_ms)),
            url: Some(provider.value.name),
            client_id_list: Some(provider.value.client_ids),
            thumbprint_list: Some(provider.value.thumbprints),
            ..Default::default()
        })
    }
}

impl Query for op::ListOpenIDConnectProviders {
    const FIELDS: &'static [&'static str] = &[];

    fn access(view: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(entity::access_to_list::<OidcProvider>(view, None))
    }

    fn run(view: &View<'_>, _: &Self::Input) -> Result<Self::Output, Error> {
        let entries = view.list::<OidcProvider>("", None).map(|provider| {
            Ok(OpenIDConnectProviderListEntry {
                arn: Some(provider?.arn(view.scope())),
                ..Default::default()
            })
        });
        Ok(Self::Output { open_id_connect_provider_list: Some(entries.collect::<Result<_, Error>>()?) })
    }
}

impl Mutation for op::DeleteOpenIDConnectProvider {
    const FIELDS: &'static [&'static str] = &["OpenIDConnectProviderArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.open_id_connect_provider_arn)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let provider = entity::find::<OidcProvider>(tx, &input.open_id_connect_provider_arn)?;
        tx.delete::<OidcProvider>(&provider.id())?;
        Ok(Empty {})
    }
}

impl Mutation for op::AddClientIDToOpenIDConnectProvider {
    const FIELDS: &'static [&'static str] = &["OpenIDConnectProviderArn", "ClientID"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.open_id_connect_provider_arn)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        update(tx, &input.open_id_connect_provider_arn, |provider| provider.add_client_id(&input.client_id))
    }
}

impl Mutation for op::RemoveClientIDFromOpenIDConnectProvider {
    const FIELDS: &'static [&'static str] = &["OpenIDConnectProviderArn", "ClientID"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.open_id_connect_provider_arn)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        update(tx, &input.open_id_connect_provider_arn, |provider| {
            provider.client_ids.retain(|client_id| *client_id != input.client_id);
            Ok(())
        })
    }
}

impl Mutation for op::UpdateOpenIDConnectProviderThumbprint {
    const FIELDS: &'static [&'static str] = &["OpenIDConnectProviderArn", "ThumbprintList"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.open_id_connect_provider_arn)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        update(tx, &input.open_id_connect_provider_arn, |provider| {
            provider.set_thumbprints(&input.thumbprint_list)
        })
    }
}

pub(crate) fn register(service: Service) -> Service {
    service
        .kind(Kind::of::<OidcProvider>(DESCRIPTORS))
        .mutation::<op::CreateOpenIDConnectProvider>()
        .query::<op::GetOpenIDConnectProvider>()
        .query::<op::ListOpenIDConnectProviders>()
        .mutation::<op::DeleteOpenIDConnectProvider>()
        .mutation::<op::AddClientIDToOpenIDConnectProvider>()
        .mutation::<op::RemoveClientIDFromOpenIDConnectProvider>()
        .mutation::<op::UpdateOpenIDConnectProviderThumbprint>()
}
