//! `barque audit`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::print;
use barque_client::Channel;
use barque_model::{AuditHead, AuditRecord, ChainedRecord, Timestamp};
use barque_model_codec::{DecodeError, FromProto};
use barque_proto::control::v1::ListCallsRequest;
use barque_proto::control::v1::audit_service_client::AuditServiceClient;
use clap::Subcommand;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;

const PAGE_SIZE: u32 = 1000;

/// Export and verify the audit trail.
#[derive(Debug, Subcommand)]
pub enum Audit {
    /// Print all mutating calls, including rejected ones, as JSON lines, oldest first
    Export {
        /// Only records after this number
        #[arg(long, default_value_t = 0, value_name = "NUMBER")]
        after: u64,
        #[command(flatten)]
        target: Target,
    },
    /// Verify that no record is missing or modified, in the master's trail or in an exported file
    Verify {
        /// Exported file, or - for standard input
        file: Option<PathBuf>,
        #[command(flatten)]
        target: Target,
    },
}

impl Audit {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Export { after, target } => {
                let mut trail = Trail::open(&target, after).await?;
                while let Some(calls) = trail.next().await? {
                    let lines: Result<Vec<String>, _> = calls
                        .iter()
                        .map(|call| serde_json::to_string(&ExportedRecord::from_record(call)))
                        .collect();
                    print(&lines.map_err(|error| Error::Input(error.to_string()))?.join("\n"))?;
                }
                Ok(())
            }
            Self::Verify { file: None, target } => {
                let mut trail = Trail::open(&target, 0).await?;
                let mut chain = Chain::default();
                while let Some(calls) = trail.next().await? {
                    calls.iter().try_for_each(|call| chain.add(call))?;
                }
                chain.finish(trail.head)
            }
            Self::Verify { file: Some(file), target } => {
                let mut chain = Chain::default();
                for (index, line) in crate::file::text(&file)?.lines().enumerate() {
                    let parse_error = |cause: String| {
                        Error::Input(format!("{}, line {}: {cause}", file.display(), index + 1))
                    };
                    let line: ExportedRecord =
                        serde_json::from_str(line).map_err(|error| parse_error(error.to_string()))?;
                    chain.add(
                        &line.call().ok_or_else(|| parse_error("`previous` is not a valid digest".into()))?,
                    )?;
                }
                // The next record in the master's trail holds the digest of the file's last line.
                let last = chain.last.map_or(0, |head| head.count);
                let mut trail = Trail::open(&target, last).await?;
                let next = trail.next().await?.and_then(|calls| calls.into_iter().next());
                let expected = match next {
                    Some(next) if next.number == last + 1 => AuditHead { count: last, digest: next.previous },
                    Some(next) => {
                        let oldest = next.number;
                        return Err(Error::CheckFailed(format!(
                            "the file is internally consistent, but its end cannot be verified: this \
                             master has no records before {oldest}"
                        )));
                    }
                    None => trail.head,
                };
                chain.finish(expected)
            }
        }
    }
}

/// A paginated reader of a master's audit trail.
struct Trail {
    client: AuditServiceClient<Channel>,
    after: u64,
    /// The head of the trail, which is part of the replicated state.
    head: AuditHead,
}

impl Trail {
    async fn open(target: &Target, after: u64) -> Result<Self, Error> {
        let client = AuditServiceClient::new(target.connect().await?);
        Ok(Self { client, after, head: AuditHead::default() })
    }

    async fn next(&mut self) -> Result<Option<Vec<ChainedRecord>>, Error> {
        let request =
            ListCallsRequest { after_number: self.after, page_size: PAGE_SIZE, ..Default::default() };
        let page = self.client.list_calls(request).await?.into_inner();
        let malformed =
            |error: DecodeError| Error::Input(format!("failed to decode the master's response: {error}"));
        self.head = AuditHead::from_proto(page.head.unwrap_or_default()).map_err(malformed)?;
        let calls = Vec::<ChainedRecord>::from_proto(page.calls).map_err(malformed)?;
        let Some(last) = calls.last() else { return Ok(None) };
        self.after = last.number;
        Ok(Some(calls))
    }
}

/// Verifies the hash chain of consecutive records.
#[derive(Default)]
struct Chain {
    first: u64,
    last: Option<AuditHead>,
    /// Number of records before the chain.
    detached: u64,
}

impl Chain {
    fn add(&mut self, call: &ChainedRecord) -> Result<(), Error> {
        if call.is_detached && self.last.is_none() {
            self.detached += 1;
            return Ok(());
        }

        if let Some(last) = self.last {
            if call.number != last.count + 1 {
                let after = last.count;
                let before = call.number;
                return Err(Error::CheckFailed(format!("calls are missing between {after} and {before}")));
            }
            if call.previous != last.digest {
                return Err(Error::CheckFailed(format!("call {} or one before it was changed", last.count)));
            }
        } else {
            self.first = call.number;
        }
        self.last = Some(call.head());
        Ok(())
    }

    /// Checks that the last record matches `expected`, and prints the result.
    fn finish(self, expected: AuditHead) -> Result<(), Error> {
        let last = self.last.unwrap_or_default();
        if last.count != expected.count {
            let message = format!(
                "the trail ends at call {}, but the verified records end at {}",
                expected.count, last.count
            );
            return Err(Error::CheckFailed(message));
        }
        if last.digest != expected.digest {
            return Err(Error::CheckFailed(format!("call {} or one before it was changed", last.count)));
        }
        let digest = hex::encode(last.digest);
        print(&format!(
            "calls {} to {} are intact; the last one has the digest {digest}",
            self.first, last.count
        ))?;

        let earlier = self.first.saturating_sub(1);
        if earlier == 0 {
            return Ok(());
        }
        let kept = self.detached;
        print(&format!(
            "{earlier} earlier calls are not verified: {kept} of them are present, but detached from the chain"
        ))
    }
}

/// An audit record as one line of an export.
#[derive(Serialize, Deserialize)]
struct ExportedRecord {
    number: u64,
    previous: String,
    at_ms: u64,
    principal: String,
    source: String,
    action: String,
    resources: String,
    outcome: String,
    master: String,
    count: u32,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    detached: bool,
}

impl ExportedRecord {
    fn from_record(call: &ChainedRecord) -> Self {
        let AuditRecord { at, principal, source, action, resources, outcome, master, count } =
            call.record.clone();
        let number = call.number;
        let previous = hex::encode(call.previous);
        Self {
            number,
            previous,
            at_ms: at.0,
            principal,
            source,
            action,
            resources,
            outcome,
            master,
            count,
            detached: call.is_detached,
        }
    }

    fn call(self) -> Option<ChainedRecord> {
        let Self {
            number,
            previous,
            at_ms,
            principal,
            source,
            action,
            resources,
            outcome,
            master,
            count,
            detached,
        } = self;
        let at = Timestamp(at_ms);
        let record = AuditRecord { at, principal, source, action, resources, outcome, master, count };
        let previous = hex::decode(previous).ok()?.try_into().ok()?;
        Some(ChainedRecord { number, previous, record, is_detached: detached })
    }
}
