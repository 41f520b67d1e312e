//! The load balancer of a new service, as `barque service create --publish` creates it.

use barque_elb_client::publish::{self, Ports, Publisher};
use barque_elb_client::{elb, unpublish};
use barque_proto::control::v1::CreateServiceRequest;
use serde_json::{Value, json};

use super::draft::Problem;
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::listing::Document as _;
use crate::pages::service::Loaded;

/// The name of the form's field.
pub(super) const FIELD: &str = "listener";

/// The load balancer that a form asks for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Publication {
    name: String,
    ports: Ports,
}

impl Publication {
    /// Parses the field for a new definition, whose family is the service's name. Empty text means no load balancer.
    pub(super) fn parse(text: &str, cluster: &str, definition: &Value) -> Result<Option<Self>, Problem> {
        let text = text.trim();
        if text.is_empty() {
            return Ok(None);
        }

        let invalid = |_| (FIELD, "Enter a port such as 80, 80:8080 or 5432/tcp.".to_owned());
        let ports: Ports = text.parse().map_err(invalid)?;
        let wanted = text.contains(':').then_some(ports.container);

        let mappings = definition.items("/containerDefinitions/0/portMappings").iter();
        let mappings = mappings.filter(|mapping| mapping["protocol"] != "udp");
        let mut numbers = mappings.filter_map(|mapping| u16::try_from(mapping.number("/containerPort")).ok());
        let Some(container) = numbers.find(|number| wanted.is_none_or(|wanted| wanted == *number)) else {
            return Err((
                "ports",
                "Add the container's TCP port, to which the load balancer forwards.".to_owned(),
            ));
        };

        let name = publish::name(cluster, definition.text("/family"));
        Ok(Some(Self { name, ports: Ports { container, ..ports } }))
    }

    /// Returns the settings that the differences show.
    pub(super) fn document(&self) -> Value {
        json!({"name": self.name, "protocol": if self.ports.is_tcp { "TCP" } else { "HTTP" },
            "listenerPort": self.ports.listener, "containerPort": self.ports.container})
    }

    /// Returns what the review says about the load balancer.
    pub(super) fn note(&self) -> String {
        format!(
            "Barque also creates the load balancer {}, with a target group and a security group. Its port {} is \
             open to all clients.",
            self.name, self.ports.listener
        )
    }

    /// Creates the load balancer and then the service. If either is rejected, the load balancer is deleted again.
    pub(super) async fn create_service(
        &self,
        context: &Context,
        request: &CreateServiceRequest,
    ) -> Result<(), ApiError> {
        // A user who may not look for the load balancer could not delete what a rejected attempt has created.
        let found = context.api.invoke(&elb("DescribeLoadBalancers"), json!({"Names": [self.name]})).await;
        if let Some(error) = found.err().filter(|error| !error.name.starts_with("LoadBalancerNotFound")) {
            return Err(error);
        }

        // After a server error, the service may have been created.
        let mut error = match self.try_create_service(context, request).await {
            Err(error) if error.http_status().is_client_error() => error,
            result => return result,
        };

        // If the form was posted twice, the load balancer belongs to the service of the other request.
        let existing = Loaded::get(context, &request.cluster, &request.name).await;
        if existing.is_ok_and(|it| it.service.status != "INACTIVE" && it.service.routing.is_some()) {
            return Err(error);
        }

        if let Err(status) = unpublish::delete(&context.api, &request.cluster, &request.name).await {
            let cause = status.message();
            error.message =
                format!("{error} Barque also failed to delete the load balancer {}: {cause}", self.name);
        }
        Err(error)
    }

    async fn try_create_service(
        &self,
        context: &Context,
        request: &CreateServiceRequest,
    ) -> Result<(), ApiError> {
        let publisher = Publisher {
            invoker: &context.api,
            request,
            container_name: &request.name,
            is_awsvpc: false,
            ports: self.ports,
            open_ports: &[self.ports.listener],
            health_path: None,
        };

        let balancer = publisher.create_balancer().await?;
        let rule_arn = publisher.create_listener(&balancer).await?;
        context.api.services().create_service(publisher.attach(balancer, rule_arn)).await?;
        Ok(())
    }
}
