//! Measures the cost of encryption at rest, by alternating plain and encrypted writes to a single-node Raft
//! log.

use crate::load::median;
use crate::measure::Measure;
use crate::options::BenchOptions;
use crate::peers::run;
use barque_consensus::{Consensus, ConsensusConfig, Encode, Halt, Node, StateMachine};
use barque_seal::{DataKey, Sealer};
use cpu_time::ThreadTime;
use std::collections::BTreeMap;
use std::io::Read;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::Instant;

const NODE_ID: u64 = 1;
/// Enough concurrent writers to fill the log's batches.
const CLIENTS: usize = 256;
/// Approximate size of an entry that starts a task.
const ENTRY_BYTES: usize = 512;
const DEADLINE: Duration = Duration::from_secs(30);

/// A no-op state machine, so that only the log is measured.
struct NoopStateMachine;

impl StateMachine for NoopStateMachine {
    type Outcome = ();

    fn apply(&mut self, _: u64, _: u64, _: &[u8]) -> Result<(), Halt> {
        Ok(())
    }

    fn capture(&self) -> Encode {
        Box::new(|_| Ok(()))
    }

    fn restore(&mut self, _: u64, _: &mut dyn Read) -> Result<(), Halt> {
        Ok(())
    }
}

/// Measures writes per second, plain and encrypted.
pub(crate) fn measure(options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    let (rounds, time) =
        if options.quick { (2, Duration::from_secs(2)) } else { (6, Duration::from_secs(5)) };
    run(async {
        let mut plain = Vec::new();
        let mut encrypted = Vec::new();
        for _ in 0..rounds {
            plain.push(writes(Sealer::default(), time).await?);
            encrypted.push(writes(Sealer::new(DataKey::generate()), time).await?);
        }
        let plain = median(plain);
        let encrypted = median(encrypted);
        Ok(vec![
            Measure::new("log of one master: plain", plain, "writes/s"),
            Measure::new("log of one master: encrypted", encrypted, "writes/s"),
            Measure::new("CPU time to encrypt an entry", sealing_us(), "us"),
        ])
    })
}

/// Returns the CPU time to encrypt one entry, in microseconds. Disk latency hides it in the write rate.
fn sealing_us() -> f64 {
    const COUNT: u32 = 100_000;
    let sealer = Sealer::new(DataKey::generate());
    let mut record = Vec::new();
    let started = ThreadTime::now();
    for index in 0..COUNT {
        record.clear();
        sealer.seal(&mut record, &index.to_le_bytes(), |record| record.extend_from_slice(&[7; ENTRY_BYTES]));
    }
    started.elapsed().as_secs_f64() * 1e6 / f64::from(COUNT)
}

async fn writes(sealer: Sealer, time: Duration) -> anyhow::Result<f64> {
    let dir = tempfile::tempdir()?;
    let config = ConsensusConfig::new(NODE_ID, Node::default(), dir.path().to_owned(), "bench".to_owned());
    let node = Consensus::start(ConsensusConfig { sealer, ..config }, NoopStateMachine).await;
    let node = Arc::new(node?);
    let members = BTreeMap::from([(NODE_ID, Node::default())]);
    node.initialize(members).await?;
    // The first write waits for a leader to be elected.
    write(&node).await?;
    let deadline = Instant::now() + time;
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        let node = Arc::clone(&node);
        clients.spawn(async move {
            let mut count = 0_u32;
            while Instant::now() < deadline {
                write(&node).await?;
                count += 1;
            }
            anyhow::Ok(count)
        });
    }
    let counts: anyhow::Result<Vec<u32>> = clients.join_all().await.into_iter().collect();
    node.shutdown().await;
    Ok(f64::from(counts?.iter().sum::<u32>()) / time.as_secs_f64())
}

async fn write(node: &Consensus<NoopStateMachine>) -> anyhow::Result<()> {
    let entry = vec![7; ENTRY_BYTES];
    node.propose(entry.into(), DEADLINE).await.map(drop).map_err(anyhow::Error::from)
}
