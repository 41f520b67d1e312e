//! `barque audit`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::print;
use barque_model::{AuditHead, AuditRecord, ChainedRecord, Timestamp};
use barque_model_codec::{DecodeError, FromProto};
use barque_proto::control::v1::ListCallsRequest;
use barque_proto::control::v1::audit_client::AuditClient;
use clap::Subcommand;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use tonic::transport::Channel;

const PAGE: u32 = 1000;

/// What to do with the audit trail.
#[derive(Debug, Subcommand)]
pub enum Audit {
    /// Print the calls that changed something or were to, the oldest first, each as a line of JSON
    Export {
        /// Only those after this number
        #[arg(long, default_value_t = 0, value_name = "NUMBER")]
        after: u64,
        #[command(flatten)]
        target: Target,
    },
    /// Check that no call is missing or was changed, in what the master has or in an exported file
    Verify {
        /// The file; - is standard input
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
                    let lines: Result<Vec<String>, _> =
                        calls.iter().map(|call| serde_json::to_string(&Line::of(call))).collect();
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
                chain.end(trail.head)
            }
            Self::Verify { file: Some(file), target } => {
                let mut chain = Chain::default();
                for (at, line) in crate::file::text(&file)?.lines().enumerate() {
                    let unreadable =
                        |why: String| Error::Input(format!("{}, line {}: {why}", file.display(), at + 1));
                    let line: Line =
                        serde_json::from_str(line).map_err(|error| unreadable(error.to_string()))?;
                    chain.add(&line.call().ok_or_else(|| unreadable("it is no digest".into()))?)?;
                }
                // What follows in the trail says what the last line of the file must have been.
                let last = chain.last.map_or(0, |head| head.count);
                let mut trail = Trail::open(&target, last).await?;
                let next = trail.next().await?.and_then(|calls| calls.into_iter().next());
                let expected = match next {
                    Some(next) if next.number == last + 1 => AuditHead { count: last, digest: next.previous },
                    Some(next) => {
                        let oldest = next.number;
                        return Err(Error::Untrue(format!(
                            "the file is whole in itself, but this master has no call before {oldest}: nobody can say whether its end is true"
                        )));
                    }
                    None => trail.head,
                };
                chain.end(expected)
            }
        }
    }
}

/// The trail of a master, page by page.
struct Trail {
    client: AuditClient<Channel>,
    after: u64,
    /// The end of the trail, on which all masters agree.
    head: AuditHead,
}

impl Trail {
    async fn open(target: &Target, after: u64) -> Result<Self, Error> {
        let client = AuditClient::new(target.connect().await?);
        Ok(Self { client, after, head: AuditHead::default() })
    }

    async fn next(&mut self) -> Result<Option<Vec<ChainedRecord>>, Error> {
        let request = ListCallsRequest { after_number: self.after, page_size: PAGE, stale: false };
        let page = self.client.list_calls(request).await?.into_inner();
        let malformed =
            |error: DecodeError| Error::Input(format!("the master's answer cannot be read: {error}"));
        self.head = AuditHead::from_proto(page.head.unwrap_or_default()).map_err(malformed)?;
        let calls = Vec::<ChainedRecord>::from_proto(page.calls).map_err(malformed)?;
        let Some(last) = calls.last() else { return Ok(None) };
        self.after = last.number;
        Ok(Some(calls))
    }
}

/// Records that follow each other.
#[derive(Default)]
struct Chain {
    first: u64,
    last: Option<AuditHead>,
}

impl Chain {
    fn add(&mut self, call: &ChainedRecord) -> Result<(), Error> {
        if let Some(last) = self.last {
            if call.number != last.count + 1 {
                let (after, before) = (last.count, call.number);
                return Err(Error::Untrue(format!("calls are missing between {after} and {before}")));
            }
            if call.previous != last.digest {
                return Err(Error::Untrue(format!("call {} or one before it was changed", last.count)));
            }
        } else {
            self.first = call.number;
        }
        self.last = Some(call.head());
        Ok(())
    }

    /// Whether the last record is the one that it must be.
    fn end(self, expected: AuditHead) -> Result<(), Error> {
        let last = self.last.unwrap_or_default();
        if last.count != expected.count {
            let message =
                format!("the trail goes to call {}, and these end with {}", expected.count, last.count);
            return Err(Error::Untrue(message));
        }
        if last.digest != expected.digest {
            return Err(Error::Untrue(format!("call {} or one before it was changed", last.count)));
        }
        let digest = hex::encode(last.digest);
        print(&format!(
            "calls {} to {} are whole; the last one has the digest {digest}",
            self.first, last.count
        ))
    }
}

/// A call as a line of an exported file.
#[derive(Serialize, Deserialize)]
struct Line {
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
}

impl Line {
    fn of(call: &ChainedRecord) -> Self {
        let AuditRecord { at, principal, source, action, resources, outcome, master, count } =
            call.record.clone();
        let (number, previous) = (call.number, hex::encode(call.previous));
        Self { number, previous, at_ms: at.0, principal, source, action, resources, outcome, master, count }
    }

    fn call(self) -> Option<ChainedRecord> {
        let Self { number, previous, at_ms, principal, source, action, resources, outcome, master, count } =
            self;
        let at = Timestamp(at_ms);
        let record = AuditRecord { at, principal, source, action, resources, outcome, master, count };
        let previous = hex::decode(previous).ok()?.try_into().ok()?;
        Some(ChainedRecord { number, previous, record })
    }
}
