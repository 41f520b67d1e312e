terraform {
  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws", version = "~> 4.0" }
  }
}

# Provider 4 does not read AWS_ENDPOINT_URL.
variable "endpoint" {}

provider "aws" {
  endpoints {
    autoscaling = var.endpoint
    ec2         = var.endpoint
    ecr         = var.endpoint
    ecs         = var.endpoint
    elbv2       = var.endpoint
    iam         = var.endpoint
    logs        = var.endpoint
    ssm         = var.endpoint
    sts         = var.endpoint
  }
}

variable "image" {}
variable "listener_port" {}
variable "release" { default = 1 }

locals {
  name = "mixed-cluster"
}

data "aws_availability_zones" "available" {
  filter {
    name   = "opt-in-status"
    values = ["opt-in-not-required"]
  }
}

resource "aws_vpc" "this" {
  cidr_block           = "10.63.0.0/16"
  enable_dns_hostnames = true
  instance_tenancy     = "default"
}

resource "aws_subnet" "this" {
  count = 2

  vpc_id     = aws_vpc.this.id
  cidr_block = cidrsubnet(aws_vpc.this.cidr_block, 8, count.index)

  availability_zone = data.aws_availability_zones.available.names[count.index]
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
  task_policies  = ["service-role/AmazonEC2ContainerServiceforEC2Role", "AmazonSSMManagedInstanceCore", "AWSCloudFormationReadOnlyAccess", "service-role/AutoScalingNotificationAccessRole"]
}

resource "aws_route" "internet" {
  route_table_id         = aws_vpc.this.main_route_table_id
  destination_cidr_block = "0.0.0.0/0"
  gateway_id             = aws_internet_gateway.this.id
}

data "aws_ssm_parameter" "image" {
  name = "/aws/service/ecs/optimized-ami/amazon-linux/recommended/image_id"
}

resource "aws_key_pair" "this" {
  key_name   = local.name
  public_key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA example"
}

resource "aws_launch_template" "this" {
  name_prefix   = "${local.name}-"
  image_id      = data.aws_ssm_parameter.image.value
  instance_type = "t3.large"
  key_name      = aws_key_pair.this.key_name

  instance_initiated_shutdown_behavior = "terminate"

  credit_specification { cpu_credits = "standard" }

  metadata_options {
    http_endpoint = "enabled"
    http_tokens   = "required"
  }

  monitoring { enabled = true }
}

resource "aws_autoscaling_group" "this" {
  name                  = local.name
  vpc_zone_identifier   = aws_subnet.this[*].id
  min_size              = 0
  max_size              = 2
  capacity_rebalance    = true
  health_check_type     = "ELB"
  max_instance_lifetime = 86400 * var.release
  enabled_metrics       = slice(["GroupMinSize", "GroupMaxSize", "GroupDesiredCapacity"], var.release, 3)

  mixed_instances_policy {
    instances_distribution {
      on_demand_percentage_above_base_capacity = 0
      spot_allocation_strategy                 = "price-capacity-optimized"
    }

    launch_template {
      launch_template_specification {
        launch_template_id = aws_launch_template.this.id
        version            = aws_launch_template.this.latest_version
      }

      override {
        instance_type     = "m5.large"
        weighted_capacity = "2"
      }

      override {
        instance_type     = "t3.large"
        weighted_capacity = "1"
      }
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
  platform_version        = "1.3.0"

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
