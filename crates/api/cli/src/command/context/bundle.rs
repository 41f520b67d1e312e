//! The exported form of a context, which contains its files instead of referring to them.

use crate::context::{AwsSettings, Context, write_private};
use crate::error::Error;
use crate::file;
use barque_identity::Credentials;
use serde::{Deserialize, Serialize};
use std::path::Path;

/// A context with its files in PEM format.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Bundle {
    endpoints: Vec<String>,
    identity: Option<String>,
    ca_bundle: Option<String>,
    aws: Option<AwsSettings>,
}

impl Bundle {
    pub(super) fn from_context(context: Context) -> Result<Self, Error> {
        let Context { endpoints, identity, mut aws } = context;
        let ca_bundle = aws.as_mut().and_then(|aws| aws.ca_bundle.take());
        Ok(Self {
            endpoints,
            identity: identity.as_deref().map(file::text).transpose()?,
            ca_bundle: ca_bundle.as_deref().map(file::text).transpose()?,
            aws,
        })
    }

    pub(super) fn to_toml(&self) -> Result<String, Error> {
        toml::to_string(self).map_err(|error| Error::Input(format!("failed to encode the context: {error}")))
    }

    /// Writes the files to `directory`, and returns a context that refers to them.
    pub(super) fn unpack(self, directory: &Path) -> Result<Context, Error> {
        let Self { endpoints, identity, ca_bundle, mut aws } = self;
        if let Some(Err(error)) = identity.as_deref().map(Credentials::from_pem) {
            return Err(Error::Input(format!("failed to import the context: {error}")));
        }
        let write = |name: &str, text: Option<String>| {
            let path = directory.join(name);
            text.map(|text| write_private(&path, &text).map(|()| path)).transpose()
        };
        if let Some(aws) = &mut aws {
            aws.ca_bundle = write("ca.pem", ca_bundle)?;
        }
        Ok(Context { endpoints, identity: write("identity.pem", identity)?, aws })
    }
}
