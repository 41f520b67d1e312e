use barque_proto::control::v1::machines_server::Machines;
use barque_proto::control::v1::{RunCommandRequest, UpdateAgentRequest, UpdateAgentResponse};
use tonic::{Request, Response, Status, Streaming};

use crate::call::Api;
use crate::stream::machine::{self, Commands};

#[tonic::async_trait]
impl Machines for Api {
    type RunCommandStream = Commands;

    async fn run_command(&self, request: Request<RunCommandRequest>) -> Result<Response<Commands>, Status> {
        machine::run(self, &self.caller().principal, request.into_inner()).await.map(Response::new)
    }

    async fn update_agent(
        &self,
        request: Request<Streaming<UpdateAgentRequest>>,
    ) -> Result<Response<UpdateAgentResponse>, Status> {
        machine::update(self, &self.caller().principal, request.into_inner()).await.map(Response::new)
    }
}
