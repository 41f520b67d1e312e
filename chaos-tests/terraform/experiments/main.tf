# Experiment templates with every member that the provider compares.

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

resource "aws_iam_role" "experiments" {
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "fis.amazonaws.com" } }]
  })
}

resource "aws_cloudwatch_log_group" "experiments" {}

resource "aws_cloudwatch_metric_alarm" "errors" {
  alarm_name          = "errors"
  namespace           = "Shop"
  metric_name         = "Errors"
  statistic           = "Sum"
  period              = 60
  evaluation_periods  = 1
  threshold           = 1
  comparison_operator = "GreaterThanThreshold"
}

resource "aws_fis_experiment_template" "slow_database" {
  description = "Release ${var.release}"
  role_arn    = aws_iam_role.experiments.arn
  tags        = var.release == 1 ? { old = "yes" } : { Name = "slow-database" }

  stop_condition {
    source = "aws:cloudwatch:alarm"
    value  = aws_cloudwatch_metric_alarm.errors.arn
  }

  target {
    name           = "web"
    resource_type  = "aws:ecs:task"
    selection_mode = "COUNT(${var.release})"
    parameters     = { cluster = "default", service = "web" }

    resource_tag {
      key   = "team"
      value = "shop"
    }

    filter {
      path   = "AvailabilityZone"
      values = ["us-east-1a"]
    }
  }

  action {
    name        = "slow"
    description = "Delays queries"
    action_id   = "aws:ecs:task-network-latency"

    parameter {
      key   = "duration"
      value = "PT${var.release}M"
    }

    target {
      key   = "Tasks"
      value = "web"
    }
  }

  action {
    name        = "stop"
    action_id   = "aws:ecs:stop-task"
    start_after = ["slow"]

    target {
      key   = "Tasks"
      value = "web"
    }
  }

  experiment_options {
    account_targeting            = "single-account"
    empty_target_resolution_mode = var.release == 1 ? "fail" : "skip"
  }

  log_configuration {
    log_schema_version = 2

    cloudwatch_logs_configuration {
      log_group_arn = "${aws_cloudwatch_log_group.experiments.arn}:*"
    }
  }
}

resource "aws_fis_experiment_template" "minimal" {
  description = "Release ${var.release}"
  role_arn    = aws_iam_role.experiments.arn

  stop_condition {
    source = "none"
  }

  action {
    name      = "wait"
    action_id = "aws:fis:wait"

    parameter {
      key   = "duration"
      value = "PT1M"
    }
  }
}
