# A file system with the defaults of the popular EFS module, and a task definition that mounts it.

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

resource "aws_vpc" "main" {
  cidr_block = "10.40.0.0/16"
}

resource "aws_subnet" "private" {
  for_each          = { a = "10.40.1.0/24", b = "10.40.2.0/24" }
  vpc_id            = aws_vpc.main.id
  cidr_block        = each.value
  availability_zone = "us-east-1${each.key}"
}

resource "aws_security_group" "nfs" {
  count  = 2
  name   = "nfs-${count.index}"
  vpc_id = aws_vpc.main.id
}

resource "aws_efs_file_system" "data" {
  encrypted        = true
  performance_mode = "maxIO"
  throughput_mode  = var.release == 1 ? "bursting" : "elastic"
  tags             = { Name = "data", "release-${var.release}" = "yes" }

  lifecycle_policy {
    transition_to_ia = var.release == 1 ? "AFTER_30_DAYS" : "AFTER_7_DAYS"
  }

  protection {
    replication_overwrite = var.release == 1 ? "DISABLED" : "ENABLED"
  }
}

resource "aws_efs_mount_target" "data" {
  for_each        = aws_subnet.private
  file_system_id  = aws_efs_file_system.data.id
  subnet_id       = each.value.id
  ip_address      = each.key == "a" ? "10.40.1.99" : null
  security_groups = [aws_security_group.nfs[var.release - 1].id]
}

resource "aws_efs_access_point" "app" {
  file_system_id = aws_efs_file_system.data.id
  tags           = { Name = "app-${var.release}" }

  posix_user {
    uid = 1000
    gid = 1000
  }

  root_directory {
    path = "/app"

    creation_info {
      owner_uid   = 1000
      owner_gid   = 1000
      permissions = "755"
    }
  }
}

resource "aws_efs_backup_policy" "data" {
  file_system_id = aws_efs_file_system.data.id

  backup_policy {
    status = var.release == 1 ? "DISABLED" : "ENABLED"
  }
}

data "aws_iam_policy_document" "data" {
  statement {
    sid       = "NonSecureTransport"
    effect    = "Deny"
    actions   = ["*"]
    resources = [aws_efs_file_system.data.arn]

    principals {
      type        = "AWS"
      identifiers = ["*"]
    }

    condition {
      test     = "Bool"
      variable = "aws:SecureTransport"
      values   = ["false"]
    }
  }

  statement {
    sid       = "NonSecureTransportAccessedViaMountTarget"
    actions   = ["elasticfilesystem:ClientRootAccess", "elasticfilesystem:ClientWrite", "elasticfilesystem:ClientMount"]
    resources = [aws_efs_file_system.data.arn]

    principals {
      type        = "AWS"
      identifiers = ["*"]
    }

    condition {
      test     = "Bool"
      variable = "elasticfilesystem:AccessedViaMountTarget"
      values   = ["true"]
    }
  }
}

resource "aws_efs_file_system_policy" "data" {
  file_system_id = aws_efs_file_system.data.id
  policy         = data.aws_iam_policy_document.data.json
}

data "aws_efs_file_system" "data" {
  file_system_id = aws_efs_file_system.data.id
}

resource "aws_ecs_task_definition" "app" {
  family                   = "app"
  requires_compatibilities = ["FARGATE"]
  network_mode             = "awsvpc"
  cpu                      = 256
  memory                   = 512

  container_definitions = jsonencode([{
    name        = "app"
    image       = "app:${var.release}"
    mountPoints = [{ sourceVolume = "data", containerPath = "/data" }]
  }])

  volume {
    name = "data"

    efs_volume_configuration {
      file_system_id     = data.aws_efs_file_system.data.id
      transit_encryption = "ENABLED"

      authorization_config {
        access_point_id = aws_efs_access_point.app.id
        iam             = "DISABLED"
      }
    }
  }
}
