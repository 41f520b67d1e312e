terraform {
  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws", version = "~> 5.0" }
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
  name = "observed-app"
}

data "aws_availability_zones" "available" {
  filter {
    name   = "opt-in-status"
    values = ["opt-in-not-required"]
  }
}

resource "aws_vpc" "this" {
  cidr_block           = "10.62.0.0/16"
  enable_dns_hostnames = true
  instance_tenancy     = "default"

  assign_generated_ipv6_cidr_block = true
}

resource "aws_subnet" "this" {
  count = 2

  vpc_id     = aws_vpc.this.id
  cidr_block = cidrsubnet(aws_vpc.this.cidr_block, 8, count.index)

  availability_zone = data.aws_availability_zones.available.names[count.index]
  ipv6_cidr_block   = cidrsubnet(aws_vpc.this.ipv6_cidr_block, 8, count.index)

  assign_ipv6_address_on_creation                = true
  enable_dns64                                   = true
  enable_resource_name_dns_aaaa_record_on_launch = true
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
  task_policies  = ["CloudWatchFullAccess", "ReadOnlyAccess", "service-role/AWSLambdaVPCAccessExecutionRole"]
}

resource "aws_egress_only_internet_gateway" "this" {
  vpc_id = aws_vpc.this.id
}

resource "aws_route_table" "this" {
  vpc_id = aws_vpc.this.id
}

resource "aws_route" "ipv4" {
  route_table_id         = aws_route_table.this.id
  destination_cidr_block = "0.0.0.0/0"
  gateway_id             = aws_internet_gateway.this.id
}

resource "aws_route" "ipv6" {
  route_table_id              = aws_route_table.this.id
  destination_ipv6_cidr_block = "::/0"
  egress_only_gateway_id      = aws_egress_only_internet_gateway.this.id
}

resource "aws_route_table_association" "this" {
  count = 2

  subnet_id      = aws_subnet.this[count.index].id
  route_table_id = aws_route_table.this.id
}

resource "aws_network_acl" "this" {
  vpc_id     = aws_vpc.this.id
  subnet_ids = aws_subnet.this[*].id
}

resource "aws_network_acl_rule" "this" {
  for_each = toset(["ingress", "egress"])

  network_acl_id = aws_network_acl.this.id
  egress         = each.key == "egress"
  rule_number    = 100
  rule_action    = "allow"
  protocol       = "-1"
  cidr_block     = "0.0.0.0/0"
  from_port      = 0
  to_port        = 0
}

data "aws_vpc_endpoint_service" "this" {
  for_each = { s3 = "Gateway", "ecr.api" = "Interface" }

  service      = each.key
  service_type = each.value
}

resource "aws_vpc_endpoint" "this" {
  for_each = data.aws_vpc_endpoint_service.this

  vpc_id              = aws_vpc.this.id
  service_name        = each.value.service_name
  vpc_endpoint_type   = each.value.service_type
  route_table_ids     = each.key == "s3" ? [aws_route_table.this.id] : null
  subnet_ids          = each.key == "s3" ? null : slice(aws_subnet.this[*].id, 0, var.release)
  security_group_ids  = each.key == "s3" ? null : [module.application.security_group]
  private_dns_enabled = each.key != "s3"
}

resource "aws_flow_log" "this" {
  vpc_id          = aws_vpc.this.id
  traffic_type    = "ALL"
  iam_role_arn    = module.application.role
  log_destination = module.application.log_group.arn
}

resource "aws_ecr_registry_scanning_configuration" "this" {
  scan_type = "ENHANCED"

  rule {
    scan_frequency = "SCAN_ON_PUSH"

    repository_filter {
      filter      = "*"
      filter_type = "WILDCARD"
    }
  }
}

resource "aws_ecs_cluster" "this" {
  name = local.name
}

resource "aws_ecs_service" "this" {
  name                    = "web"
  cluster                 = aws_ecs_cluster.this.id
  task_definition         = module.application.task_definition
  desired_count           = 2
  enable_ecs_managed_tags = true
  wait_for_steady_state   = true
  launch_type             = "FARGATE"
  platform_version        = "LATEST"

  deployment_circuit_breaker {
    enable   = true
    rollback = true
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
  }

  lifecycle { ignore_changes = [desired_count] }

  depends_on = [module.application]
}

resource "aws_cloudwatch_dashboard" "this" {
  dashboard_name = local.name
  dashboard_body = jsonencode({ widgets = [{ type = "text", properties = { markdown = "Release ${var.release}" } }] })
}

resource "aws_cloudwatch_query_definition" "errors" {
  name            = "${local.name}/errors"
  log_group_names = [module.application.log_group.name]
  query_string    = "filter @message like /ERROR/ | limit ${var.release}"
}

resource "aws_lambda_function" "this" {
  function_name = local.name
  role          = module.application.role
  package_type  = "Image"
  image_uri     = "images.example/hook:${var.release}"
  publish       = true

  ephemeral_storage { size = 512 * var.release }

  tracing_config { mode = "Active" }

  logging_config {
    log_format            = "JSON"
    application_log_level = "INFO"
    system_log_level      = "WARN"
  }
}

resource "aws_lambda_alias" "live" {
  name             = "live"
  function_name    = aws_lambda_function.this.function_name
  function_version = aws_lambda_function.this.version
}

resource "aws_lambda_permission" "live" {
  function_name = aws_lambda_function.this.function_name
  qualifier     = aws_lambda_alias.live.name
  action        = "lambda:InvokeFunction"
  principal     = "events.amazonaws.com"
}
