//! `barque alarm`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, age, table};
use barque_proto::control::v1::alarms_client::AlarmsClient;
use barque_proto::control::v1::{ListAlarmsRequest, SetAlarmStateRequest};
use barque_proto::types::v1;
use clap::{Subcommand, ValueEnum};

/// What to do with alarms.
#[derive(Debug, Subcommand)]
pub enum Alarm {
    /// List the alarms that somebody has told of
    Ls {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Say how an alarm is
    Set {
        /// Its name
        name: String,
        /// How it is
        #[arg(value_enum)]
        state: State,
        /// Why
        #[arg(long, default_value = "")]
        reason: String,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
}

/// How an alarm is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum State {
    /// All is well
    Ok,
    /// It is on: deployments that it guards are given up
    Alarm,
    /// Nobody knows
    InsufficientData,
    /// It is not there any more
    Forgotten,
}

impl State {
    fn word(self) -> String {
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
                output.print(&listed, |listed| people(&listed.alarms))
            }
            Self::Set { name, state, reason, target, output } => {
                let mut client = AlarmsClient::new(target.connect().await?);
                let request = SetAlarmStateRequest { name, state: state.word(), reason };
                let set = client.set_alarm_state(request).await?.into_inner();
                output.print(&set, |set| people(set.alarm.as_slice()))
            }
        }
    }
}

fn people(alarms: &[v1::Alarm]) -> String {
    let rows = alarms.iter().map(|alarm| {
        vec![alarm.name.clone(), alarm.state.clone(), age(alarm.changed_at_ms), alarm.reason.clone()]
    });
    table(&["alarm", "state", "since", "reason"], rows)
}
