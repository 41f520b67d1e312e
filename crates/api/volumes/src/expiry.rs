//! The leader's loop that makes the hold of an interrupted operation expire.
//!
//! The state's clock advances only with a command, so a quiet installation would keep such a hold forever.

use barque_context::{Caller, MasterContext};
use barque_model::{PersistentVolume, VolumeKey};
use barque_service_kit::control::{Event, Leader, PassResult, Reconciler, State};
use barque_state::Command;
use barque_state::command::{ChangeVolume, VolumeChange};

const PRINCIPAL: &str = "barque:volume-holds";

pub(crate) struct Expiry(pub(crate) MasterContext);

impl Reconciler for Expiry {
    type Key = VolumeKey;
    type Memory = ();

    const PAUSE_MS: u64 = 1000;

    fn name(&self) -> &'static str {
        "volume-holds"
    }

    fn all(&self, state: &State) -> Vec<VolumeKey> {
        state.volumes().filter_map(|volume| key_if_held(state, volume)).collect()
    }

    fn affected(&self, state: &State, events: &[&Event]) -> Vec<VolumeKey> {
        let homes = events
            .iter()
            .filter_map(|event| if let Event::InstanceUpdated(id) = event { Some(*id) } else { None });
        homes
            .flat_map(|home| state.volumes_on(home))
            .filter_map(|volume| key_if_held(state, volume))
            .collect()
    }

    async fn reconcile(&self, leader: &Leader, key: &VolumeKey, (): &mut ()) -> PassResult {
        let hold = leader.replica.with_state(|state| state.volume(key)?.hold);
        let Some(hold) = hold else { return Ok(None) };
        if leader.now() < hold.until {
            return Ok(Some(hold.until));
        }

        // The expired hold stays in the record, where it keeps its holder from renewing it.
        let change = ChangeVolume { key: key.clone(), change: VolumeChange::Release { id: 0 } };
        self.0.propose(&Caller { principal: PRINCIPAL.to_owned() }, Command::ChangeVolume(change)).await?;

        // The command's event causes another pass if the hold has not expired by the state's clock.
        Ok(None)
    }
}

fn key_if_held(state: &State, volume: &PersistentVolume) -> Option<VolumeKey> {
    volume.hold_at(state.now()).map(|_| volume.key.clone())
}
