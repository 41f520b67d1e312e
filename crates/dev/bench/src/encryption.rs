//! What the encryption of a master's disk costs: writes to the log of one node of consensus, with a key and without, in turns.

use crate::load::median;
use crate::measure::Measure;
use crate::options::Wanted;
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
/// As many as fill the batches of the log.
const CLIENTS: usize = 256;
/// About an entry that starts a task.
const ENTRY_BYTES: usize = 512;
const DEADLINE: Duration = Duration::from_secs(30);

/// A state of nothing, so that only the log works.
struct Nothing;

impl StateMachine for Nothing {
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

/// Writes a second, plain and encrypted.
pub(crate) fn measure(wanted: &Wanted) -> anyhow::Result<Vec<Measure>> {
    let (rounds, time) = if wanted.quick { (2, Duration::from_secs(2)) } else { (6, Duration::from_secs(5)) };
    run(async {
        let (mut plain, mut encrypted) = (Vec::new(), Vec::new());
        for _ in 0..rounds {
            plain.push(writes(Sealer::default(), time).await?);
            encrypted.push(writes(Sealer::new(DataKey::generate()), time).await?);
        }
        let (plain, encrypted) = (median(plain), median(encrypted));
        Ok(vec![
            Measure::new("log of one master: plain", plain, "writes/s"),
            Measure::new("log of one master: encrypted", encrypted, "writes/s"),
            Measure::new("processor time to encrypt an entry", sealing_us(), "us"),
        ])
    })
}

/// What a disk does not hide.
fn sealing_us() -> f64 {
    const COUNT: u32 = 100_000;
    let sealer = Sealer::new(DataKey::generate());
    let mut record = Vec::new();
    let begun = ThreadTime::now();
    for index in 0..COUNT {
        record.clear();
        sealer.seal(&mut record, &index.to_le_bytes(), |record| record.extend_from_slice(&[7; ENTRY_BYTES]));
    }
    begun.elapsed().as_secs_f64() * 1e6 / f64::from(COUNT)
}

async fn writes(sealer: Sealer, time: Duration) -> anyhow::Result<f64> {
    let dir = tempfile::tempdir()?;
    let config = ConsensusConfig::new(NODE_ID, Node::default(), dir.path().to_owned(), "bench".to_owned());
    let node = Consensus::start(ConsensusConfig { sealer, ..config }, Nothing).await;
    let node = Arc::new(node?);
    let founders = BTreeMap::from([(NODE_ID, Node::default())]);
    node.initialize(founders).await?;
    // There is a leader after the first one.
    write(&node).await?;
    let until = Instant::now() + time;
    let mut clients = JoinSet::new();
    for _ in 0..CLIENTS {
        let node = Arc::clone(&node);
        clients.spawn(async move {
            let mut count = 0_u32;
            while Instant::now() < until {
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

async fn write(node: &Consensus<Nothing>) -> anyhow::Result<()> {
    let entry = vec![7; ENTRY_BYTES];
    node.propose(entry.into(), DEADLINE).await.map(drop).map_err(anyhow::Error::from)
}
