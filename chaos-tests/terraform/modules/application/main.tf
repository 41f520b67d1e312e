# What every stack has: a repository, roles, secrets, a load balancer and a Fargate task definition.

terraform {
  required_providers {
    aws = { source = "registry.terraform.io/hashicorp/aws" }
  }
}

variable "name" {}
variable "image" {}
variable "release" {}
variable "listener_port" {}
variable "vpc_id" {}
variable "public_subnets" {}
variable "task_policies" {}

data "aws_partition" "current" {}

resource "aws_ecr_repository" "this" {
  name                 = var.name
  image_tag_mutability = "IMMUTABLE"
  force_delete         = true

  encryption_configuration { encryption_type = "AES256" }
  image_scanning_configuration { scan_on_push = true }
}

resource "aws_cloudwatch_log_group" "this" {
  name              = "/aws/ecs/${var.name}"
  retention_in_days = 90
}

data "aws_iam_policy_document" "assume" {
  statement {
    actions = ["sts:AssumeRole"]

    principals {
      type        = "Service"
      identifiers = ["ecs-tasks.${data.aws_partition.current.dns_suffix}", "ecs.amazonaws.com", "lambda.amazonaws.com"]
    }
  }
}

resource "aws_iam_role" "this" {
  name_prefix           = "${var.name}-"
  assume_role_policy    = data.aws_iam_policy_document.assume.json
  force_detach_policies = true
}

resource "aws_iam_role_policy_attachment" "this" {
  for_each = toset(concat(["service-role/AmazonECSTaskExecutionRolePolicy", "AmazonSSMReadOnlyAccess"], var.task_policies))

  role       = aws_iam_role.this.name
  policy_arn = "arn:${data.aws_partition.current.partition}:iam::aws:policy/${each.key}"
}

resource "aws_ssm_parameter" "key" {
  name  = "/${var.name}/key"
  type  = "SecureString"
  value = "example"
}

resource "aws_security_group" "this" {
  name_prefix = "${var.name}-"
  vpc_id      = var.vpc_id

  ingress {
    protocol         = "tcp"
    from_port        = var.listener_port
    to_port          = var.listener_port
    cidr_blocks      = ["0.0.0.0/0"]
    ipv6_cidr_blocks = ["::/0"]
  }

  ingress {
    protocol  = "tcp"
    from_port = 8080
    to_port   = 8080
    self      = true
  }

  egress {
    protocol         = "-1"
    from_port        = 0
    to_port          = 0
    cidr_blocks      = ["0.0.0.0/0"]
    ipv6_cidr_blocks = ["::/0"]
  }
}

resource "aws_lb" "this" {
  name                             = var.name
  subnets                          = var.public_subnets
  security_groups                  = [aws_security_group.this.id]
  drop_invalid_header_fields       = true
  enable_cross_zone_load_balancing = true
  enable_waf_fail_open             = true
}

resource "aws_lb_target_group" "this" {
  count = 2

  name_prefix          = "tg-"
  vpc_id               = var.vpc_id
  target_type          = "ip"
  protocol             = "HTTP"
  port                 = 8080
  deregistration_delay = 5

  health_check {
    interval          = 5
    timeout           = 4
    healthy_threshold = 2
  }
}

resource "aws_lb_listener" "this" {
  load_balancer_arn = aws_lb.this.arn
  port              = var.listener_port
  protocol          = "HTTP"

  default_action {
    type = "fixed-response"

    fixed_response {
      status_code  = "404"
      content_type = "text/plain"
    }
  }
}

resource "aws_lb_listener_rule" "this" {
  listener_arn = aws_lb_listener.this.arn

  condition {
    path_pattern { values = ["/*"] }
  }

  action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.this[0].arn
  }

  # A canary deployment rewrites the action.
  lifecycle { ignore_changes = [action] }
}

resource "aws_ecs_task_definition" "this" {
  family                   = var.name
  requires_compatibilities = ["FARGATE"]
  network_mode             = "awsvpc"
  cpu                      = 256
  memory                   = 512
  execution_role_arn       = aws_iam_role.this.arn
  task_role_arn            = aws_iam_role.this.arn

  ephemeral_storage { size_in_gib = 21 }

  runtime_platform { operating_system_family = "LINUX" }

  volume { name = "scratch" }

  container_definitions = jsonencode([{
    name                   = "web"
    image                  = var.image
    essential              = true
    readonlyRootFilesystem = true
    startTimeout           = 30
    stopTimeout            = 120
    linuxParameters        = { initProcessEnabled = true }
    portMappings           = [{ name = "http", containerPort = 8080, hostPort = 8080, protocol = "tcp" }]
    mountPoints            = [{ sourceVolume = "scratch", containerPath = "/scratch" }]
    environment            = [{ name = "RELEASE", value = tostring(var.release) }]
    secrets                = [for name in ["API_KEY", "DATABASE_PASSWORD"] : { name = name, valueFrom = aws_ssm_parameter.key.arn }]
    logConfiguration = {
      logDriver = "awslogs"
      options = {
        awslogs-group         = aws_cloudwatch_log_group.this.name
        awslogs-region        = split(":", aws_cloudwatch_log_group.this.arn)[3]
        awslogs-stream-prefix = "ecs"
      }
    }
  }])
}

output "task_definition" { value = aws_ecs_task_definition.this.arn }
output "role" { value = aws_iam_role.this.arn }
output "log_group" { value = aws_cloudwatch_log_group.this }
output "security_group" { value = aws_security_group.this.id }
output "target_groups" { value = aws_lb_target_group.this[*].arn }
output "listener_rule" { value = aws_lb_listener_rule.this.arn }
