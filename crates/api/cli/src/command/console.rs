//! `barque console`.

use crate::connection::Target;
use crate::error::Error;
use crate::output::Output;
use barque_proto::control::v1::GetSigninTokenRequest;
use barque_proto::control::v1::console_service_client::ConsoleServiceClient;
use clap::Args;

/// Options of `barque console`.
#[derive(Debug, Args)]
pub struct Console {
    /// URL at which browsers reach the masters' AWS port [default: the context's AWS endpoint, or the master's]
    #[arg(long, value_name = "URL")]
    url: Option<String>,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    output: Output,
}

impl Console {
    pub(super) async fn run(self) -> Result<(), Error> {
        let channel = self.target.connect().await?;
        let mut token =
            ConsoleServiceClient::new(channel).get_signin_token(GetSigninTokenRequest {}).await?.into_inner();
        let url = match self.url {
            Some(url) => url,
            None if self.target.resolve()?.aws.is_some() => {
                super::env::discover(&self.target, &self.target.resolve()?).await?.endpoint
            }
            None => token.endpoint,
        };
        token.endpoint = url.trim_end_matches('/').to_owned();
        self.output.print(&token, |token| format!("{}{}", token.endpoint, token.path))?;
        eprintln!("The link works once, within 15 minutes.");
        Ok(())
    }
}
