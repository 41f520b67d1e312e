# Load balancers of all three types. The test writes `certificate-RELEASE.pem` and `key-RELEASE.pem`.

terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

provider "aws" {
  max_retries = 2
  default_tags {
    tags = { Release = var.release }
  }
}

variable "release" {
  type = number
}

locals {
  first = var.release == 1
}

data "aws_availability_zones" "all" {}

resource "aws_vpc" "main" {
  cidr_block = "10.42.0.0/16"
}

resource "aws_subnet" "public" {
  count             = 2
  vpc_id            = aws_vpc.main.id
  availability_zone = data.aws_availability_zones.all.names[count.index]
  cidr_block        = cidrsubnet(aws_vpc.main.cidr_block, 8, count.index)
}

resource "aws_security_group" "balancer" {
  name   = "balancer"
  vpc_id = aws_vpc.main.id
  ingress {
    protocol    = "-1"
    from_port   = 0
    to_port     = 0
    cidr_blocks = ["0.0.0.0/0"]
  }
}

resource "aws_acm_certificate" "main" {
  certificate_body = file("certificate-${var.release}.pem")
  private_key      = file("key-${var.release}.pem")
}
