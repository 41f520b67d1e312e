# The stack that the test of the migration guide moves. It names its region, its account and its image as on AWS.

provider "aws" {
  region              = "eu-west-1"
  allowed_account_ids = ["111122223333"]
  max_retries         = 1
}

data "aws_subnets" "default" {}

resource "aws_ecr_repository" "worker" {
  name = "shop/worker"

  image_scanning_configuration { scan_on_push = true }
}

resource "aws_iam_role" "execution" {
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ecs-tasks.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy_attachment" "execution" {
  role       = aws_iam_role.execution.name
  policy_arn = "arn:aws:iam::aws:policy/service-role/AmazonECSTaskExecutionRolePolicy"
}

resource "aws_ecs_cluster" "shop" {
  name = "shop"
}

resource "aws_ecs_task_definition" "web" {
  family                   = "web"
  requires_compatibilities = ["FARGATE"]
  network_mode             = "awsvpc"
  cpu                      = 256
  memory                   = 512
  execution_role_arn       = aws_iam_role.execution.arn

  container_definitions = jsonencode([{
    name    = "web"
    image   = "111122223333.dkr.ecr.eu-west-1.amazonaws.com/shop/web:1.0"
    command = ["serve"]
  }])
}

resource "aws_ecs_service" "web" {
  name            = "web"
  cluster         = aws_ecs_cluster.shop.id
  task_definition = aws_ecs_task_definition.web.arn
  launch_type     = "FARGATE"
  desired_count   = 1

  network_configuration { subnets = data.aws_subnets.default.ids }

  depends_on = [aws_iam_role_policy_attachment.execution]
}
