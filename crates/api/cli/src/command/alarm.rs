//! `barque alarm`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, age, table};
use barque_proto::control::v1::alarms_client::AlarmsClient;
use barque_proto::control::v1::{ListAlarmsRequest, SetAlarmStateRequest};
use barque_proto::types::v1;
use clap::{Subcommand, ValueEnum};

/// Manage alarms.
#[derive(Debug, Subcommand)]
pub enum Alarm {
    /// List the alarms that have been reported
    Ls {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Set the state of an alarm
    Set {
        /// Alarm name
        name: String,
        /// New state
        #[arg(value_enum)]
        state: State,
        /// Reason for the state
        #[arg(long, default_value = "")]
        reason: String,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
}

/// The state of an alarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum State {
    /// The alarm is not firing
    Ok,
    /// The alarm is firing; deployments that monitor it fail
    Alarm,
    /// The state is unknown
    InsufficientData,
    /// Delete the alarm
    Forgotten,
}

impl State {
    fn api_value(self) -> String {
        match self {
            Self::Ok => "OK".into(),
            Self::Alarm => "ALARM".into(),
            Self::InsufficientData => "INSUFFICIENT_DATA".into(),
            Self::Forgotten => String::new(),
        }
    }
}

impl Alarm {
    pub(super) async fn run(self) -> Result<(), Error> {
        match self {
            Self::Ls { target, output } => {
                let mut client = AlarmsClient::new(target.connect().await?);
                let mut listed = client.list_alarms(ListAlarmsRequest::default()).await?.into_inner();
                while !listed.next_page_token.is_empty() {
                    let request = ListAlarmsRequest { page_token: listed.next_page_token, stale: false };
                    let page = client.list_alarms(request).await?.into_inner();
                    listed.alarms.extend(page.alarms);
                    listed.next_page_token = page.next_page_token;
                }
                output.print(&listed, |listed| render_table(&listed.alarms))
            }
            Self::Set { name, state, reason, target, output } => {
                let mut client = AlarmsClient::new(target.connect().await?);
                let request = SetAlarmStateRequest { name, state: state.api_value(), reason };
                let set = client.set_alarm_state(request).await?.into_inner();
                output.print(&set, |set| render_table(set.alarm.as_slice()))
            }
        }
    }
}

fn render_table(alarms: &[v1::Alarm]) -> String {
    let rows = alarms.iter().map(|alarm| {
        vec![alarm.name.clone(), alarm.state.clone(), age(alarm.changed_at_ms), alarm.reason.clone()]
    });
    table(&["alarm", "state", "since", "reason"], rows)
}
