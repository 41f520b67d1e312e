terraform {
  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws", version = "~> 6.0" }
  }
}

provider "aws" {
  default_tags {
    tags = { Stack = local.name }
  }
}

variable "image" {}
variable "listener_port" {}
variable "release" { default = 1 }

locals {
  name = "service-connect"
}

data "aws_availability_zones" "available" {
  filter {
    name   = "opt-in-status"
    values = ["opt-in-not-required"]
  }
}

resource "aws_vpc" "this" {
  cidr_block           = "10.61.0.0/16"
  enable_dns_hostnames = true
  instance_tenancy     = "default"
}

resource "aws_subnet" "this" {
  count = 2

  vpc_id     = aws_vpc.this.id
  cidr_block = cidrsubnet(aws_vpc.this.cidr_block, 8, count.index)

  availability_zone_id = data.aws_availability_zones.available.zone_ids[count.index]
}

resource "aws_internet_gateway" "this" {
  vpc_id = aws_vpc.this.id
}

module "application" {
  source = "./application"

  name           = local.name
  image          = var.image
  release        = var.release
  listener_port  = var.listener_port
  vpc_id         = aws_internet_gateway.this.vpc_id
  public_subnets = aws_subnet.this[*].id
  task_policies  = ["CloudWatchAgentServerPolicy", "AWSXRayDaemonWriteAccess", "AmazonDynamoDBFullAccess", "AmazonECSInfrastructureRolePolicyForLoadBalancers", "service-role/AmazonECSInfrastructureRolePolicyForVolumes"]
}

resource "aws_default_security_group" "this" {
  vpc_id = aws_vpc.this.id
}

resource "aws_default_route_table" "this" {
  default_route_table_id = aws_vpc.this.default_route_table_id

  route {
    cidr_block = "0.0.0.0/0"
    gateway_id = aws_internet_gateway.this.id
  }
}

resource "aws_default_network_acl" "this" {
  default_network_acl_id = aws_vpc.this.default_network_acl_id

  dynamic "ingress" {
    for_each = { 100 = "0.0.0.0/0", 101 = "::/0" }

    content {
      rule_no         = ingress.key
      action          = "allow"
      protocol        = "-1"
      from_port       = 0
      to_port         = 0
      cidr_block      = ingress.key == "100" ? ingress.value : null
      ipv6_cidr_block = ingress.key == "101" ? ingress.value : null
    }
  }

  egress {
    rule_no    = 100
    action     = "allow"
    protocol   = "-1"
    from_port  = 0
    to_port    = 0
    cidr_block = "0.0.0.0/0"
  }

  lifecycle { ignore_changes = [subnet_ids] }
}

data "aws_ssm_parameter" "fluent_bit" {
  name = "/aws/service/aws-for-fluent-bit/stable"
}

resource "aws_service_discovery_http_namespace" "this" {
  name = local.name
}

resource "aws_cloudwatch_log_group" "cluster" {
  name            = "/aws/ecs/${local.name}/cluster"
  log_group_class = "INFREQUENT_ACCESS"
}

resource "aws_ecs_cluster" "this" {
  name = local.name

  service_connect_defaults { namespace = aws_service_discovery_http_namespace.this.arn }

  configuration {
    execute_command_configuration {
      logging = "OVERRIDE"

      log_configuration { cloud_watch_log_group_name = aws_cloudwatch_log_group.cluster.name }
    }
  }

  setting {
    name  = "containerInsights"
    value = "enabled"
  }
}

resource "aws_ecs_cluster_capacity_providers" "this" {
  cluster_name       = aws_ecs_cluster.this.name
  capacity_providers = ["FARGATE", "FARGATE_SPOT"]
}

resource "aws_ecs_service" "this" {
  name                    = "web"
  cluster                 = aws_ecs_cluster.this.id
  task_definition         = module.application.task_definition
  desired_count           = 2
  enable_ecs_managed_tags = true
  wait_for_steady_state   = true
  enable_execute_command  = true

  capacity_provider_strategy {
    capacity_provider = "FARGATE_SPOT"
    weight            = 1
  }

  deployment_configuration {
    strategy             = "CANARY"
    bake_time_in_minutes = 0

    canary_configuration {
      canary_percent              = 10
      canary_bake_time_in_minutes = 0
    }
  }

  service_connect_configuration {
    enabled   = true
    namespace = aws_service_discovery_http_namespace.this.arn

    service {
      port_name      = "http"
      discovery_name = "web"

      client_alias {
        port     = 80
        dns_name = "web"
      }
    }
  }

  network_configuration {
    subnets          = aws_subnet.this[*].id
    security_groups  = [module.application.security_group]
    assign_public_ip = true
  }

  load_balancer {
    target_group_arn = module.application.target_groups[0]
    container_name   = "web"
    container_port   = 8080

    advanced_configuration {
      alternate_target_group_arn = module.application.target_groups[1]
      production_listener_rule   = module.application.listener_rule
      role_arn                   = module.application.role
    }
  }

  lifecycle { ignore_changes = [desired_count] }

  depends_on = [module.application, aws_ecs_cluster_capacity_providers.this, aws_default_network_acl.this]
}

resource "aws_ecs_task_definition" "job" {
  family                   = "${local.name}-job"
  requires_compatibilities = ["FARGATE"]
  network_mode             = "awsvpc"
  cpu                      = 256
  memory                   = 512
  execution_role_arn       = module.application.role

  volume {
    name                = "data"
    configure_at_launch = true
  }

  container_definitions = jsonencode([{
    name        = "job"
    image       = var.image
    command     = ["serve"]
    mountPoints = [{ sourceVolume = "data", containerPath = "/data" }]
  }])
}

resource "aws_ecs_service" "job" {
  name                  = "job"
  cluster               = aws_ecs_cluster.this.id
  task_definition       = aws_ecs_task_definition.job.arn
  launch_type           = "FARGATE"
  desired_count         = 1
  wait_for_steady_state = true

  network_configuration { subnets = aws_subnet.this[*].id }

  volume_configuration {
    name = "data"

    managed_ebs_volume {
      role_arn    = module.application.role
      size_in_gb  = 1
      volume_type = "gp3"
    }
  }

  depends_on = [module.application, aws_default_network_acl.this]
}

resource "aws_appautoscaling_target" "this" {
  service_namespace  = "ecs"
  scalable_dimension = "ecs:service:DesiredCount"
  resource_id        = "service/${aws_ecs_cluster.this.name}/${aws_ecs_service.this.name}"
  min_capacity       = 2
  max_capacity       = 10
}

resource "aws_appautoscaling_policy" "forecast" {
  name               = "forecast"
  policy_type        = "PredictiveScaling"
  service_namespace  = aws_appautoscaling_target.this.service_namespace
  scalable_dimension = aws_appautoscaling_target.this.scalable_dimension
  resource_id        = aws_appautoscaling_target.this.resource_id

  predictive_scaling_policy_configuration {
    mode = "ForecastOnly"

    metric_specification {
      target_value = 60

      predefined_metric_pair_specification { predefined_metric_type = "ECSServiceCPUUtilization" }
    }
  }
}
