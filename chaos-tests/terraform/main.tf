# Resources with empty and default values, which the provider compares with what the describe calls return.
# The endpoint, region and credentials come from the environment.

terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

provider "aws" {
  max_retries = 2
}

variable "release" {
  type = number
}

resource "aws_ecs_cluster" "main" {
  name = "terraform"
  tags = { release = var.release, empty = "" }

  configuration {
    execute_command_configuration {
      logging = "OVERRIDE"
      log_configuration {
        cloud_watch_log_group_name = "exec"
        s3_key_prefix              = ""
      }
    }
  }
}

resource "aws_ecs_task_definition" "empty_values" {
  family = "empty-values"

  container_definitions = jsonencode([
    {
      name                   = "app"
      image                  = "app:${var.release}"
      memory                 = 64
      cpu                    = 0
      user                   = ""
      workingDirectory       = ""
      hostname               = ""
      privileged             = false
      readonlyRootFilesystem = false
      stopTimeout            = 0
      command                = []
      dockerLabels           = {}
      environment            = [{ name = "B", value = "" }, { name = "A", value = "1" }]
      portMappings           = [{ containerPort = 80, name = "" }]
      mountPoints            = [{ sourceVolume = "scratch", containerPath = "/scratch", readOnly = false }]
      restartPolicy          = { enabled = false, ignoredExitCodes = [] }
      logConfiguration       = { logDriver = "json-file", options = {}, secretOptions = [] }
      linuxParameters = {
        capabilities       = { add = [], drop = ["NET_RAW"] }
        devices            = []
        tmpfs              = []
        initProcessEnabled = false
      }
    },
    {
      name      = "sidecar"
      image     = "sidecar:1"
      memory    = 32
      essential = false
      linuxParameters = {
        capabilities = { add = [], drop = [] }
        devices      = [{ hostPath = "/dev/fuse", containerPath = "", permissions = [] }]
        tmpfs        = [{ containerPath = "/run", size = 8, mountOptions = [] }]
      }
    },
  ])

  volume {
    name = "scratch"
  }

  volume {
    name                = "shared"
    configure_at_launch = false
    docker_volume_configuration {
      scope         = "shared"
      autoprovision = false
      driver        = "local"
      driver_opts   = {}
      labels        = {}
    }
  }
}

resource "aws_ecs_task_definition" "fargate" {
  family                   = "fargate"
  network_mode             = "awsvpc"
  requires_compatibilities = ["FARGATE"]
  cpu                      = 256
  memory                   = 512

  container_definitions = jsonencode([{
    name            = "app"
    image           = "app:${var.release}"
    portMappings    = [{ containerPort = 80 }]
    linuxParameters = { capabilities = { add = [], drop = ["ALL"] } }
  }])
}

resource "aws_ecs_service" "ec2" {
  name                              = "ec2"
  cluster                           = aws_ecs_cluster.main.id
  task_definition                   = aws_ecs_task_definition.empty_values.arn
  desired_count                     = 0
  health_check_grace_period_seconds = 0

  alarms {
    alarm_names = ["errors"]
    enable      = false
    rollback    = false
  }

  deployment_circuit_breaker {
    enable   = false
    rollback = false
  }

  ordered_placement_strategy {
    type  = "binpack"
    field = "memory"
  }

  ordered_placement_strategy {
    type  = "spread"
    field = "host"
  }

  placement_constraints {
    type = "distinctInstance"
  }
}

resource "aws_ecs_service" "fargate" {
  name             = "fargate"
  cluster          = aws_ecs_cluster.main.id
  task_definition  = aws_ecs_task_definition.fargate.arn
  desired_count    = 0
  launch_type      = "FARGATE"
  platform_version = var.release == 1 ? "1.4.0" : "LATEST"

  service_connect_configuration {
    enabled = false
  }
}
