# Every kind of IAM resource. The second release changes documents, boundaries, memberships and tags in place.

locals {
  iam_tags = { "release-${var.release}" = "yes", empty = "" }
  github   = "token.actions.githubusercontent.com"
  list_policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect   = "Allow"
      Action   = "s3:GetObject"
      Resource = "arn:aws:s3:::bucket/a%2Fb+c ${var.release}"
    }]
  })
}

data "aws_iam_policy" "read_only" {
  name = "ReadOnlyAccess"
}

resource "aws_iam_policy" "list" {
  name        = "terraform-list"
  path        = "/terraform/"
  description = "A policy with versions"
  policy      = local.list_policy
  tags        = local.iam_tags
}

resource "aws_iam_openid_connect_provider" "github" {
  url             = "https://${local.github}"
  client_id_list  = ["sts.amazonaws.com", "release-${var.release}"]
  thumbprint_list = var.release == 1 ? null : ["6938fd4d98bab03faadb97b34396831e3780aea1"]
  tags            = local.iam_tags
}

data "aws_iam_policy_document" "deploy_trust" {
  statement {
    actions = ["sts:AssumeRoleWithWebIdentity"]
    principals {
      type        = "Federated"
      identifiers = [aws_iam_openid_connect_provider.github.arn]
    }
    condition {
      test     = "StringLike"
      variable = "${local.github}:sub"
      values   = ["repo:shop/release-${var.release}:*"]
    }
  }

  statement {
    actions = ["sts:AssumeRole", "sts:TagSession"]
    principals {
      type        = "AWS"
      identifiers = [aws_iam_user.ann.arn]
    }
  }
}

resource "aws_iam_role" "deploy" {
  name                 = "terraform-Deploy"
  path                 = "/terraform/"
  description          = var.release == 1 ? "first" : null
  max_session_duration = 3600 * var.release
  assume_role_policy   = data.aws_iam_policy_document.deploy_trust.json
  permissions_boundary = var.release == 1 ? aws_iam_policy.list.arn : null
  tags                 = local.iam_tags
}

resource "aws_iam_role_policy" "deploy" {
  role   = aws_iam_role.deploy.name
  policy = local.list_policy
}

resource "aws_iam_role" "instance" {
  name_prefix           = "terraform-instance-"
  force_detach_policies = true
  assume_role_policy = jsonencode({
    Version   = "2008-10-17"
    Statement = [{ Sid = "", Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = "ec2.amazonaws.com" } }]
  })
}

resource "aws_iam_role_policy_attachment" "instance" {
  for_each   = toset(["service-role/AmazonEC2ContainerServiceforEC2Role", "AmazonSSMManagedInstanceCore"])
  role       = aws_iam_role.instance.name
  policy_arn = "arn:aws:iam::aws:policy/${each.key}"
}

resource "aws_iam_instance_profile" "instance" {
  name = "terraform-instance"
  role = var.release == 1 ? aws_iam_role.instance.name : aws_iam_role.deploy.name
  tags = local.iam_tags
}

resource "aws_iam_service_linked_role" "ecs" {
  aws_service_name = "ecs.amazonaws.com"
  description      = "release ${var.release}"
  tags             = local.iam_tags
}

resource "aws_iam_user" "ann" {
  name                 = "terraform-ann"
  path                 = "/terraform/"
  permissions_boundary = var.release == 1 ? null : data.aws_iam_policy.read_only.arn
  force_destroy        = true
  tags                 = local.iam_tags
}

resource "aws_iam_user_policy" "ann" {
  user   = aws_iam_user.ann.name
  policy = local.list_policy
}

resource "aws_iam_access_key" "ann" {
  user   = aws_iam_user.ann.name
  status = var.release == 1 ? "Active" : "Inactive"
}

resource "aws_iam_group" "readers" {
  name = "terraform-readers"
  path = "/release-${var.release}/"
}

resource "aws_iam_group_policy" "readers" {
  group  = aws_iam_group.readers.name
  policy = local.list_policy
}

resource "aws_iam_user_group_membership" "ann" {
  user   = aws_iam_user.ann.name
  groups = [aws_iam_group.readers.name]
}

resource "aws_iam_policy_attachment" "list" {
  name       = "terraform-list"
  policy_arn = aws_iam_policy.list.arn
  users      = [aws_iam_user.ann.name]
  groups     = [aws_iam_group.readers.name]
  roles      = var.release == 1 ? [aws_iam_role.deploy.name] : []
}

data "aws_iam_role" "deploy" {
  name = aws_iam_role.deploy.name
}
