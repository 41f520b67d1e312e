//! Serves `SettingsService`, for `barque config`.

use super::document::{self, Document, LIVE_KEYS, STARTUP_KEYS};
use super::{ServerConfig, Settings, SettingsError, check_change, startup, validate};
use crate::server::security_of;
use barque_identity::Peer;
use barque_operations::Consistency;
use barque_proto::peer::v1::settings_service_server::SettingsService;
use barque_proto::peer::v1::{
    GetSettingsRequest, GetSettingsResponse, UpdateSettingsRequest, UpdateSettingsResponse,
};
use barque_state::Rejection;
use barque_state::store::StoreRejection;
use toml::Table;
use tonic::{Request, Response, Status};

/// Number of further attempts to commit a change.
const RETRIES_MAX: usize = 3;

impl From<SettingsError> for Status {
    fn from(error: SettingsError) -> Self {
        if matches!(error, SettingsError::Operation(_) | SettingsError::Read(_)) {
            Self::unavailable(error.to_string())
        } else {
            Self::failed_precondition(error.to_string())
        }
    }
}

#[tonic::async_trait]
impl SettingsService for Settings {
    async fn get_settings(
        &self,
        _: Request<GetSettingsRequest>,
    ) -> Result<Response<GetSettingsResponse>, Status> {
        self.operations.ready(Consistency::Linearizable).await.map_err(SettingsError::from)?;
        Ok(Response::new(GetSettingsResponse { settings: self.desired()?.values.to_string() }))
    }

    async fn update_settings(
        &self,
        request: Request<UpdateSettingsRequest>,
    ) -> Result<Response<UpdateSettingsResponse>, Status> {
        let source = request.extensions().get::<Peer>().and_then(|peer| Some(peer.address?.ip()));

        // A master that starts imports its file at the same time, and only one of the two commits succeeds.
        let mut outcome = self.update(request.get_ref()).await;
        for _ in 0..RETRIES_MAX {
            if let Err(SettingsError::Operation(error)) = &outcome
                && error.rejection == Some(Rejection::Store(StoreRejection::Conflict))
            {
                outcome = self.update(request.get_ref()).await;
            }
        }
        outcome?;

        let principal = format!("master/{}", self.current.borrow().name);
        self.operations.audit_non_principal_call(&principal, source, "barque:UpdateSettings", "OK");

        self.apply().await;
        Ok(Response::new(UpdateSettingsResponse {}))
    }
}

impl Settings {
    async fn update(&self, request: &UpdateSettingsRequest) -> Result<(), SettingsError> {
        let set = parse_change(&request.set)?;
        let unset = parse_change(&request.unset)?;
        if let Some(key) = startup::select(&unset).keys().next() {
            return Err(SettingsError::NoDefault(key.clone()));
        }
        self.check_startup(&set)?;

        self.operations.ready(Consistency::Linearizable).await?;
        let store = self.operations.replica().with_state(|state| state.store().clone());
        let stored = match Document::read(&store, self.operations.sealer()?) {
            Err(SettingsError::Undecryptable) if request.force => Document::replacing(&store),
            stored => stored?,
        };

        let before = self.with_file(stored);
        let mut after = before.clone();
        document::unset(&mut after.values, &unset)?;
        document::set(&mut after.values, set);

        if self.strands_blobs(&before, &after) && !request.force {
            return Err(SettingsError::StrandsBlobs);
        }

        // Masters leave a bucket only if the embedded store is selected explicitly.
        if before.bucket() != after.bucket() {
            let selection = format!("blobs.embedded = {}", after.bucket().is_none()).parse()?;
            document::set(&mut after.values, selection);
        }

        let config: ServerConfig = after.overlay(&self.file).try_into()?;
        validate(&config).map_err(SettingsError::invalid)?;
        if let Some(backup) =
            config.backup.filter(|_| before.values.get("backup") != after.values.get("backup"))
        {
            backup.open_store().await.map_err(SettingsError::invalid)?;
        }

        self.commit(&after).await?;
        self.operations.ready(Consistency::Linearizable).await?;
        Ok(())
    }

    /// Checks that a master can start with the values in `set`, because one that cannot would not see their correction.
    fn check_startup(&self, set: &Table) -> Result<(), SettingsError> {
        let mut file = self.file.clone();
        file.extend(startup::select(set));
        let config: ServerConfig = file.try_into()?;

        security_of(&config).map(drop).map_err(SettingsError::invalid)
    }
}

fn parse_change(text: &str) -> Result<Table, SettingsError> {
    let change: Table = text.parse()?;
    if document::get(&change, "blobs", "quota_mib").is_some() {
        return Err(SettingsError::NotShared("blobs.quota_mib".to_owned()));
    }

    for (key, value) in &change {
        check_change(key, value)?;
        if !LIVE_KEYS.contains(&key.as_str()) && !STARTUP_KEYS.contains(&key.as_str()) {
            return Err(SettingsError::NotShared(key.clone()));
        }
    }
    Ok(change)
}
