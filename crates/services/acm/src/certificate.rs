//! Importing, reading, tagging and deleting certificates.

use barque_aws_protocol::shape::Empty;
use barque_routing::elb::{Arn, Certificate, CertificateRequest, Listener, LoadBalancer};
use barque_service_kit::tags::{self, Tag};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Resource, Stored, Transaction, View};

use crate::pem;
use crate::shapes::{
    self, GetCertificateResponse, ImportCertificateResponse, ListTagsForCertificateResponse, code, op,
};

pub(crate) fn find(view: &View<'_>, arn: &str) -> Result<Stored<Certificate>, Error> {
    let certificate = Certificate::id_in(view.scope(), arn).map(|id| view.get(id)).transpose()?.flatten();
    certificate
        .ok_or_else(|| Error::new(code::RESOURCE_NOT_FOUND, format!("Could not find certificate {arn}.")))
}

pub(crate) fn access(view: &View<'_>, arn: &str) -> Result<Access, Error> {
    let tags =
        Certificate::id_in(view.scope(), arn).map(|id| tags::of::<Certificate>(view, id)).transpose()?;
    Ok(Access::on(arn.to_owned()).resource_tags(tags.unwrap_or_default()))
}

/// Returns the ARNs of the load balancers whose listeners use a certificate.
pub(crate) fn users(view: &View<'_>, certificate: &Certificate) -> Result<Vec<String>, Error> {
    let listeners = view.referrers::<Listener>(&Certificate::key(&certificate.uuid), None);
    let arns = listeners.map(|listener| Ok(LoadBalancer::arn_of(view.scope(), &listener?.load_balancer)));
    let mut arns = arns.collect::<Result<Vec<_>, Error>>()?;
    arns.dedup();
    Ok(arns)
}

pub(crate) fn parse_tags(tags: &[shapes::Tag]) -> Vec<Tag> {
    tags.iter()
        .map(|tag| Tag { key: tag.key.clone(), value: tag.value.clone().unwrap_or_default() })
        .collect()
}

impl Mutation for op::ImportCertificate {
    const FIELDS: &'static [&'static str] =
        &["CertificateArn", "Certificate", "CertificateChain", "PrivateKey", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let arn = input.certificate_arn.clone().unwrap_or_else(|| Certificate::arn_of(view.scope(), "*"));
        let tags = parse_tags(input.tags.as_deref().unwrap_or_default());
        let import = access(view, &arn)?.request_tags(&tags);
        let tagging = (!tags.is_empty()).then(|| import.clone().action("acm:AddTagsToCertificate"));
        Ok([import].into_iter().chain(tagging).collect())
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let now_ms = tx.now().0;
        let tags = parse_tags(input.tags.as_deref().unwrap_or_default());
        let (uuid, created_at_ms) = match &input.certificate_arn {
            Some(_) if !tags.is_empty() => {
                return Err(Error::new(code::INVALID_PARAMETER, "Tagging is not permitted on re-import."));
            }
            Some(arn) => find(tx, arn).map(|old| (old.uuid.clone(), old.created_at_ms))?,
            None => (tx.uuid(), now_ms),
        };
        if tx.get::<CertificateRequest>(&uuid)?.is_some() {
            let message =
                "A requested certificate is renewed automatically. Import this one under a new ARN.";
            return Err(Error::new(code::INVALID_PARAMETER, message));
        }
        let chain = input.certificate_chain.as_ref().map(|chain| chain.0.as_slice());
        let bundle =
            pem::validate(&input.certificate.0, chain, &input.private_key.0, (now_ms / 1000).cast_signed())?;
        let certificate = Certificate {
            uuid,
            certificate_pem: bundle.certificate,
            chain_pem: bundle.chain,
            created_at_ms,
            imported_at_ms: now_ms,
        };
        tx.put(&certificate)?;
        tx.set_secret::<Certificate>(&certificate.uuid, Some(bundle.private_key.as_bytes()))?;
        tags::add::<Certificate>(tx, &certificate.uuid, tags)?;
        Ok(ImportCertificateResponse { certificate_arn: Some(certificate.arn(tx.scope())) })
    }
}

impl Query for op::GetCertificate {
    const FIELDS: &'static [&'static str] = &["CertificateArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.certificate_arn)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let certificate = find(view, &input.certificate_arn)?.value;
        if let Some(request) =
            view.get::<CertificateRequest>(&certificate.uuid)?.filter(|_| certificate.is_pending())
        {
            let message = format!("The certificate has not been issued. {}", request.findings.join(" "));
            return Err(Error::new(code::REQUEST_IN_PROGRESS, message.trim_end()));
        }

        let Certificate { certificate_pem, chain_pem, .. } = certificate;
        let certificate_chain = Some(chain_pem).filter(|chain| !chain.is_empty());
        Ok(GetCertificateResponse { certificate: Some(certificate_pem), certificate_chain })
    }
}

impl Mutation for op::DeleteCertificate {
    const FIELDS: &'static [&'static str] = &["CertificateArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.certificate_arn)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let certificate = find(tx, &input.certificate_arn)?;
        if let Some(user) = users(tx, &certificate)?.first() {
            let message = format!("Certificate {} is in use by {user}.", input.certificate_arn);
            return Err(Error::new(code::RESOURCE_IN_USE, message));
        }
        tx.delete::<Certificate>(&certificate.uuid)?;
        Ok(Empty {})
    }
}

impl Mutation for op::AddTagsToCertificate {
    const FIELDS: &'static [&'static str] = &["CertificateArn", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.certificate_arn)?.request_tags(&parse_tags(&input.tags))])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let certificate = find(tx, &input.certificate_arn)?;
        tags::add::<Certificate>(tx, &certificate.uuid, parse_tags(&input.tags))?;
        Ok(Empty {})
    }
}

impl Mutation for op::RemoveTagsFromCertificate {
    const FIELDS: &'static [&'static str] = &["CertificateArn", "Tags"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.certificate_arn)?.request_tags(&parse_tags(&input.tags))])
    }

    /// Removes each tag whose key is listed, and whose value matches if the request has one.
    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Empty, Error> {
        let Stored { value, mut tags, .. } = find(tx, &input.certificate_arn)?;
        let is_named = |tag: &Tag, it: &shapes::Tag| {
            it.key == tag.key && it.value.as_ref().is_none_or(|it| *it == tag.value)
        };
        tags.retain(|tag| !input.tags.iter().any(|it| is_named(tag, it)));
        tx.set_tags::<Certificate>(&value.uuid, tags)?;
        Ok(Empty {})
    }
}

impl Query for op::ListTagsForCertificate {
    const FIELDS: &'static [&'static str] = &["CertificateArn"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.certificate_arn)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let tags = find(view, &input.certificate_arn)?.tags.into_iter();
        let tags = tags.map(|tag| shapes::Tag { key: tag.key, value: Some(tag.value) });
        Ok(ListTagsForCertificateResponse { tags: Some(tags.collect()) })
    }
}
