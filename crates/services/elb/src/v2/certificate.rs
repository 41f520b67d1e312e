//! The certificate lists of listeners, and security policies.

use barque_routing::elb::{Arn, Certificate, Listener};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};

use super::shapes::{
    self, AddListenerCertificatesInput, AddListenerCertificatesOutput, Cipher,
    DescribeListenerCertificatesInput, DescribeListenerCertificatesOutput, DescribeSSLPoliciesInput,
    DescribeSSLPoliciesOutput, RemoveListenerCertificatesInput, RemoveListenerCertificatesOutput, SslPolicy,
    code, op,
};
use super::{Addressed, list, non_empty, paginate};
use crate::tls;

/// The maximum number of certificates of a listener, besides its default.
pub(super) const CERTIFICATES_MAX: usize = 25;

fn describe(view: &View<'_>, id: &str, is_default: bool) -> shapes::Certificate {
    shapes::Certificate {
        certificate_arn: Some(Certificate::arn_of(view.scope(), id)),
        is_default: Some(is_default),
    }
}

fn ids(view: &View<'_>, certificates: &[shapes::Certificate]) -> Result<Vec<String>, Error> {
    certificates
        .iter()
        .map(|it| tls::certificate_id(view, it.certificate_arn.as_deref().unwrap_or_default()))
        .collect()
}

impl Mutation for op::AddListenerCertificates {
    const FIELDS: &'static [&'static str] = &["ListenerArn", "Certificates.CertificateArn"];

    fn access(view: &View<'_>, input: &AddListenerCertificatesInput) -> Result<Vec<Access>, Error> {
        Ok(vec![Listener::access(view, &input.listener_arn)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &AddListenerCertificatesInput,
    ) -> Result<AddListenerCertificatesOutput, Error> {
        let mut listener = Listener::find(tx, &input.listener_arn)?.value;
        if !listener.protocol().is_encrypted() {
            let name = listener.protocol().name();
            return Err(Error::invalid(format!("A certificate cannot be specified for {name} listeners")));
        }
        let added = ids(tx, &input.certificates)?;
        listener.certificates.extend(added.iter().cloned());
        listener.certificates.sort();
        listener.certificates.dedup();
        if listener.certificates.len() > CERTIFICATES_MAX {
            let message =
                format!("A listener can have at most {CERTIFICATES_MAX} certificates besides its default");
            return Err(Error::new(code::TOO_MANY_CERTIFICATES, message));
        }
        tx.put(&listener)?;
        Ok(AddListenerCertificatesOutput {
            certificates: Some(added.iter().map(|id| describe(tx, id, false)).collect()),
        })
    }
}

impl Mutation for op::RemoveListenerCertificates {
    const FIELDS: &'static [&'static str] = &["ListenerArn", "Certificates.CertificateArn"];

    fn access(view: &View<'_>, input: &RemoveListenerCertificatesInput) -> Result<Vec<Access>, Error> {
        Ok(vec![Listener::access(view, &input.listener_arn)?])
    }

    fn run(
        tx: &mut Transaction<'_>,
        _: &Caller,
        input: &RemoveListenerCertificatesInput,
    ) -> Result<RemoveListenerCertificatesOutput, Error> {
        let mut listener = Listener::find(tx, &input.listener_arn)?.value;
        let removed = ids(tx, &input.certificates)?;
        let default = &listener.default_certificate;
        if removed.contains(default) && !listener.certificates.contains(default) {
            let message = "The default certificate cannot be removed. Replace it with ModifyListener.";
            return Err(Error::new(code::OPERATION_NOT_PERMITTED, message));
        }
        listener.certificates.retain(|id| !removed.contains(id));
        tx.put(&listener)?;
        Ok(RemoveListenerCertificatesOutput {})
    }
}

impl Query for op::DescribeListenerCertificates {
    const FIELDS: &'static [&'static str] = &["ListenerArn", "Marker", "PageSize"];

    fn access(_: &View<'_>, _: &DescribeListenerCertificatesInput) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(
        view: &View<'_>,
        input: &DescribeListenerCertificatesInput,
    ) -> Result<DescribeListenerCertificatesOutput, Error> {
        let listener = Listener::find(view, &input.listener_arn)?.value;
        let default = non_empty(&listener.default_certificate).map(|id| (id, true));
        let all =
            default.into_iter().chain(listener.certificates.into_iter().map(|id| (id, false))).collect();
        let (certificates, next_marker) = paginate(
            ("certificates", input.marker.as_deref(), input.page_size),
            all,
            |(id, is_default): &(String, bool)| format!("{}/{id}", u8::from(!is_default)),
            |(id, is_default)| Ok(describe(view, id, *is_default)),
        )?;
        Ok(DescribeListenerCertificatesOutput { certificates, next_marker })
    }
}

/// Returns what the proxy negotiates under a policy, which can be less than AWS allows.
fn describe_policy(name: &str) -> SslPolicy {
    let requires_tls13 = Listener { ssl_policy: name.to_owned(), ..Default::default() }.requires_tls13();
    let (protocols, older): (&[&str], &[&str]) =
        if requires_tls13 { (&["TLSv1.3"], &[]) } else { (&["TLSv1.2", "TLSv1.3"], tls::TLS12_CIPHERS) };
    let cipher =
        |(name, priority): (&&str, i32)| Cipher { name: Some((*name).to_owned()), priority: Some(priority) };
    SslPolicy {
        ciphers: Some(tls::TLS13_CIPHERS.iter().chain(older).zip(1..).map(cipher).collect()),
        name: Some(name.to_owned()),
        ssl_protocols: Some(protocols.iter().map(ToString::to_string).collect()),
        supported_load_balancer_types: Some(vec!["application".into(), "network".into()]),
    }
}

impl Query for op::DescribeSSLPolicies {
    const FIELDS: &'static [&'static str] =
        &["Names", "LoadBalancerType=application", "LoadBalancerType=network", "Marker", "PageSize"];

    fn access(_: &View<'_>, _: &DescribeSSLPoliciesInput) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(_: &View<'_>, input: &DescribeSSLPoliciesInput) -> Result<DescribeSSLPoliciesOutput, Error> {
        let named: Vec<&str> = list(&input.names).iter().map(String::as_str).collect();
        named.iter().try_for_each(|name| tls::check_policy(name))?;
        let names = if named.is_empty() { tls::POLICIES.to_vec() } else { named };
        let page = ("ssl-policies", input.marker.as_deref(), input.page_size);
        let (ssl_policies, next_marker) =
            paginate(page, names, ToString::to_string, |it| Ok(describe_policy(it)))?;
        Ok(DescribeSSLPoliciesOutput { next_marker, ssl_policies })
    }
}
