//! One attempt to obtain a certificate. It places an order, or continues the open one.

use std::time::Duration;

use barque_context::{Consistency, MasterContext};
use barque_routing::elb::{CertificateRequest, Challenge};
use barque_service_kit::{StoreError, read};
use futures::future::join_all;
use instant_acme::{
    AuthorizationStatus, ChallengeStatus, ChallengeType, Identifier, NewOrder, Order, OrderStatus,
    RetryPolicy,
};
use rcgen::{CertificateParams, DistinguishedName, KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384};

use super::{Failure, Settings, account, check, commit};
use crate::pem::{self, Bundle};
use crate::request::validation_record;

const POLLING: RetryPolicy = RetryPolicy::new().backoff(1.5).timeout(Duration::from_secs(120));

/// The state of an attempt. `request` is what it has committed.
pub(super) struct Attempt<'a> {
    pub(super) master: &'a MasterContext,
    pub(super) settings: &'a Settings,
    pub(super) request: CertificateRequest,
}

impl Attempt<'_> {
    /// Returns the new certificate with its key.
    pub(super) async fn run(&mut self) -> Result<Bundle, Failure> {
        if !self.settings.accepts_terms {
            return Err(Failure::Check(vec![self.settings.unaccepted_terms()]));
        }

        let directory = self.settings.directory();
        let (mut order, key) = match self.stored_key().await? {
            Some(key) if !self.request.order_url.is_empty() && self.request.order_directory == directory => {
                let account = account::connect(self.master, directory).await?;
                (account.order(self.request.order_url.clone()).await?, key)
            }
            _ => self.place_order().await?,
        };

        if order.state().status == OrderStatus::Pending {
            self.validate(&mut order).await?;
        }
        if order.state().status == OrderStatus::Invalid {
            return Err(Failure::Order(explain_failure(&mut order).await?));
        }
        if order.state().status == OrderStatus::Ready {
            let mut subject = CertificateParams::new(self.request.names.clone()).map_err(invalid_key)?;
            subject.distinguished_name = DistinguishedName::new();
            order.finalize_csr(subject.serialize_request(&key).map_err(invalid_key)?.der()).await?;
        }

        let chain = order.poll_certificate(&POLLING).await?;
        self.accept(&chain, &key)
    }

    /// Returns the key of the open order, unless it cannot be decrypted.
    async fn stored_key(&self) -> Result<Option<KeyPair>, StoreError> {
        read(self.master, Consistency::Stale, |view| {
            let sealed =
                view.get::<CertificateRequest>(&self.request.certificate)?.and_then(|row| row.secret);
            let pem = sealed.and_then(|sealed| view.open(&sealed).ok()).unwrap_or_default();
            Ok(KeyPair::from_pem(&String::from_utf8_lossy(&pem)).ok())
        })
        .await
    }

    /// Finds out with probes how each name can be validated, and only then contacts the CA.
    async fn place_order(&mut self) -> Result<(Order, KeyPair), Failure> {
        let random = || format!("{:032x}", rand::random::<u128>());
        let mut probes = Vec::new();
        for name in &self.request.names {
            // An HTTP probe takes port 80 of the hosts, which is pointless for a name without an address.
            if !name.starts_with("*.") && !check::resolve(name).await.is_empty() {
                probes.push(Challenge {
                    name: name.clone(),
                    token: random(),
                    value: random(),
                    ..Challenge::default()
                });
            }
            probes.push(self.dns_challenge(name, random()));
        }
        let dns_validated_names = self.publish(probes).await?;

        let directory = self.settings.directory();
        let account = account::connect(self.master, directory).await?;
        let identifiers: Vec<_> = self.request.names.iter().cloned().map(Identifier::Dns).collect();
        let order = account.new_order(&NewOrder::new(&identifiers)).await?;

        let algorithm = if self.request.is_p384 { &PKCS_ECDSA_P384_SHA384 } else { &PKCS_ECDSA_P256_SHA256 };
        let key = KeyPair::generate_for(algorithm).map_err(invalid_key)?;
        let ordered = CertificateRequest {
            order_url: order.url().to_owned(),
            order_directory: directory.to_owned(),
            dns_validated_names,
            ..self.request.clone()
        };
        self.save(ordered, Some(&key)).await?;
        Ok((order, key))
    }

    fn dns_challenge(&self, name: &str, value: String) -> Challenge {
        let (_, record_name) = validation_record(&self.request, name);
        Challenge { name: name.to_owned(), token: String::new(), record_name, value }
    }

    /// Publishes challenges and waits until they can be found. Returns the names that need DNS-01.
    async fn publish(&mut self, challenges: Vec<Challenge>) -> Result<Vec<String>, Failure> {
        self.save(CertificateRequest { challenges, ..self.request.clone() }, None).await?;

        let names = &self.request.names;
        let results = join_all(names.iter().map(|name| check::find(self.master, &self.request, name))).await;
        let findings: Vec<String> =
            results.iter().filter_map(|result| Some(result.as_ref().err()?.to_string())).collect();
        if !findings.is_empty() && !self.settings.skips_check {
            return Err(Failure::Check(findings));
        }

        let needs_dns = |(name, result): (&String, Result<Option<&Challenge>, check::NotFound>)| {
            let is_in_dns = result.ok().flatten().is_some_and(|found| found.path().is_none());
            (is_in_dns || name.starts_with("*.")).then(|| name.clone())
        };
        Ok(names.iter().zip(results).filter_map(needs_dns).collect())
    }

    fn challenge_type(&self, name: &String) -> ChallengeType {
        if self.request.dns_validated_names.contains(name) {
            ChallengeType::Dns01
        } else {
            ChallengeType::Http01
        }
    }

    /// Answers the order's challenges, and waits until the CA has decided.
    async fn validate(&mut self, order: &mut Order) -> Result<(), Failure> {
        let challenges = self.challenges_of(order).await?;
        self.publish(challenges).await?;

        let mut authorizations = order.authorizations();
        while let Some(mut authorization) = authorizations.next().await.transpose()? {
            let kind = self.challenge_type(&authorization.identifier().to_string());

            // An earlier leader may have submitted the challenge already.
            if authorization.status == AuthorizationStatus::Pending
                && let Some(mut challenge) = authorization.challenge(kind)
                && challenge.status == ChallengeStatus::Pending
            {
                challenge.set_ready().await?;
            }
        }

        order.poll_ready(&POLLING).await?;
        Ok(())
    }

    async fn challenges_of(&self, order: &mut Order) -> Result<Vec<Challenge>, Failure> {
        let mut challenges = Vec::new();
        let mut authorizations = order.authorizations();

        while let Some(mut authorization) = authorizations.next().await.transpose()? {
            if authorization.status != AuthorizationStatus::Pending {
                continue;
            }
            let name = authorization.identifier().to_string();
            let kind = self.challenge_type(&name);

            // The token becomes a path pattern of the proxies, so it must not contain wildcards.
            let is_base64url =
                |token: &str| token.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_".contains(&it));
            let offered = authorization.challenge(kind.clone());
            let offered = offered.filter(|it| (1..=128).contains(&it.token.len()) && is_base64url(&it.token));
            let offered = offered
                .ok_or_else(|| Failure::Order(format!("it offered no {kind:?} challenge for {name}")))?;

            let proof = offered.key_authorization();
            challenges.push(if kind == ChallengeType::Dns01 {
                self.dns_challenge(&name, proof.dns_value())
            } else {
                Challenge {
                    name,
                    token: offered.token.clone(),
                    value: proof.as_str().to_owned(),
                    ..Challenge::default()
                }
            });
        }
        Ok(challenges)
    }

    /// Checks the issued chain as an import is checked.
    fn accept(&self, chain: &str, key: &KeyPair) -> Result<Bundle, Failure> {
        let unusable =
            |error: barque_service_kit::Error| Failure::Order(error.message.trim_end_matches('.').to_owned());
        let now_ms = self.master.replica().now().0;
        let (leaf, issuers) =
            chain.split_at(chain.match_indices("-----BEGIN").nth(1).map_or(chain.len(), |(at, _)| at));

        // The order is kept, so that a CA whose clock is ahead does not have to issue another certificate.
        if pem::validity_ms(leaf).map_err(unusable)?.start > now_ms {
            return Err(Failure::Connection(
                "its certificate is not valid yet by the masters' clocks".to_owned(),
            ));
        }

        let issuers = Some(issuers.as_bytes()).filter(|issuers| !issuers.is_empty());
        pem::validate(leaf.as_bytes(), issuers, key.serialize_pem().as_bytes(), (now_ms / 1000).cast_signed())
            .map_err(unusable)
    }

    /// Commits the progress, unless the certificate has been deleted or another leader has continued.
    async fn save(&mut self, request: CertificateRequest, key: Option<&KeyPair>) -> Result<(), StoreError> {
        let key = key.map(KeyPair::serialize_pem);
        commit(self.master, |tx| {
            super::issuer::replace(tx, &self.request, &request)?;
            key.iter().try_for_each(|key| {
                tx.set_secret::<CertificateRequest>(&request.certificate, Some(key.as_bytes()))
            })
        })
        .await?;

        self.request = request;
        Ok(())
    }
}

/// Returns the CA's reasons for an invalid order, which it gives in the challenges.
async fn explain_failure(order: &mut Order) -> Result<String, Failure> {
    let mut reasons = Vec::from_iter(order.state().error.as_ref().and_then(|problem| problem.detail.clone()));
    let mut authorizations = order.authorizations();

    while let Some(authorization) = authorizations.next().await.transpose()? {
        let details = authorization.challenges.iter().filter_map(|it| it.error.as_ref()?.detail.as_ref());
        reasons.extend(details.map(|detail| format!("{}: {detail}", authorization.identifier())));
    }
    Ok(if reasons.is_empty() { "the order is invalid".to_owned() } else { reasons.join("; ") })
}

fn invalid_key(error: rcgen::Error) -> Failure {
    Failure::Order(format!("the signing request cannot be created: {error}"))
}
