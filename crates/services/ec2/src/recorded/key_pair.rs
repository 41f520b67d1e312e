//! Key pairs. A launch template passes only the name to the machine driver.

use super::Recorded;
use crate::describe::{Selection, select};
use crate::error::{error, invalid_value, missing};
use crate::filter::Table;
use crate::resource::Type;
use crate::shapes::{self, op};
use barque_aws_protocol::shape::{Blob, Timestamp};
use barque_service_kit::recorded::RecordedKind;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Transaction, View};
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

pub(super) const KEY_PAIR: Recorded = Recorded {
    r#type: Type::KeyPair,
    kind: RecordedKind { name: "ec2:key-pair", consequence: "The key is not installed on any machine." },
    id_member: "KeyPairId",
};

const NAME_BYTES_MAX: usize = 255;
const KEY_BYTES_MAX: usize = 4096;

const FILTERS: Table = &[
    ("fingerprint", "KeyFingerprint"),
    ("key-name", "KeyName"),
    ("key-pair-id", "KeyPairId"),
    ("tag", "Tags"),
];

fn id_of(view: &View<'_>, name: &str) -> Result<Option<String>, Error> {
    let mut all = KEY_PAIR.kind.list(view, "")?.into_iter();
    Ok(all.find(|(_, pair)| pair["KeyName"] == name).map(|(id, _)| id))
}

/// Returns the members that describe a public key in OpenSSH's format.
fn parse_key(material: &Value) -> Option<Value> {
    let text = String::from_utf8(Blob::from_base64(material.as_str()?)?.0).ok()?;
    let mut words = text.split_whitespace();
    let key_type = words.next()?.strip_prefix("ssh-").filter(|name| ["rsa", "ed25519"].contains(name))?;
    let key = Blob::from_base64(words.next()?).filter(|_| text.len() <= KEY_BYTES_MAX)?;

    let fingerprint = Blob(digest(&SHA256, &key.0).as_ref().to_vec()).to_base64();
    Some(json!({"KeyType": key_type, "KeyFingerprint": fingerprint, "PublicKey": text}))
}

fn requested(view: &View<'_>, input: &shapes::DeleteKeyPairRequest) -> Result<Option<String>, Error> {
    match (&input.key_pair_id, &input.key_name) {
        (Some(id), _) => Ok(KEY_PAIR.kind.get(view, id)?.map(|_| id.clone())),
        (None, Some(name)) => id_of(view, name),
        (None, None) => Err(missing("KeyName")),
    }
}

impl Mutation for op::ImportKeyPair {
    const FIELDS: &'static [&'static str] = &["DryRun", "KeyName", "PublicKeyMaterial", "TagSpecifications"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        KEY_PAIR.creation_access(view, "ImportKeyPair", input)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let name = input["KeyName"].as_str().unwrap_or_default();
        if !(1..=NAME_BYTES_MAX).contains(&name.len()) {
            return Err(invalid_value("keyName", name, "It must have 1 to 255 characters."));
        }
        if id_of(tx, name)?.is_some() {
            return Err(error("InvalidKeyPair.Duplicate", format!("The key pair '{name}' already exists.")));
        }

        let malformed =
            || error("InvalidKey.Format", "The key is not an RSA or ED25519 key in OpenSSH's format.");
        let mut pair = parse_key(&input["PublicKeyMaterial"]).ok_or_else(malformed)?;
        pair["KeyName"] = name.into();
        pair["CreateTime"] = json!(Timestamp::from_ms(tx.now().0));

        let created = KEY_PAIR.create(tx, input, pair)?;
        Ok(super::copy(&created, &["KeyFingerprint", "KeyName", "KeyPairId", "Tags"], json!({})))
    }
}

impl Mutation for op::DeleteKeyPair {
    const FIELDS: &'static [&'static str] = &["DryRun", "KeyName", "KeyPairId"];
    const IS_RECORDED_ONLY: bool = true;

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::KeyPair.indirect_access(view, requested(view, input)?.as_deref())?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        // As in EC2, deleting a key pair that does not exist succeeds.
        let key_pair_id = requested(tx, input)?;
        key_pair_id.iter().try_for_each(|id| KEY_PAIR.delete(tx, id))?;
        Ok(Self::Output { key_pair_id, r#return: Some(true) })
    }
}

impl Query for op::DescribeKeyPairs {
    const FIELDS: &'static [&'static str] =
        &["DryRun", "Filters", "IncludePublicKey", "KeyNames", "KeyPairIds"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let not_found = |name: &str| Type::KeyPair.not_found(name);
        let pairs = select(KEY_PAIR.describe_all(view)?, input.key_pair_ids.as_deref(), not_found)?;
        let by_name =
            pairs.into_values().map(|pair| (pair["KeyName"].as_str().unwrap_or_default().to_owned(), pair));

        let ids = input.key_names.as_deref();
        let selection = Selection { ids, filters: input.filters.as_deref(), ..Selection::default() };
        let (mut pairs, _) = selection.resources(Type::KeyPair, FILTERS, by_name.collect())?;
        for members in pairs.iter_mut().filter_map(Value::as_object_mut) {
            members.retain(|name, _| name != "PublicKey" || input.include_public_key == Some(true));
        }
        Ok(Self::Output { key_pairs: Some(pairs) })
    }
}
