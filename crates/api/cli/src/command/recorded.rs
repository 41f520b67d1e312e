//! `barque recorded`.

use crate::connection::Target;
use crate::error::Error;
use crate::invoke::{Invoker, print_document, text};
use crate::output::{Output, table};
use clap::Args;
use serde_json::{Value, json};

/// List the AWS settings in use that are stored but have no effect.
#[derive(Debug, Args)]
pub struct Recorded {
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

impl Recorded {
    pub(super) async fn run(self) -> Result<(), Error> {
        let invoker = Invoker::connect(&self.target).await?;
        let settings =
            invoker.list("barque:ListRecordedSettings", json!({}), ("settings", "nextToken")).await?;

        let columns = ["kind", "id", "setting", "consequence"];
        let row = |setting: &Value| columns.iter().map(|column| text(&setting[column])).collect();
        print_document(self.output, &json!({"settings": settings}), |_| {
            table(&columns, settings.iter().map(row))
        })
    }
}
