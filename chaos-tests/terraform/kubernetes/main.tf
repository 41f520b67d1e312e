# A Kubernetes cluster with a node group, add-ons and access for roles. The second release changes all of them in place.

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

variable "login" {
  description = "Whether to output a token, which changes with every plan."
  default     = false
}

locals {
  is_first = var.release == 1
  tags     = local.is_first ? { release = "1", stage = "test" } : { release = "2" }
}

data "aws_subnets" "default" {
  filter {
    name   = "default-for-az"
    values = ["true"]
  }
}

resource "aws_iam_role" "this" {
  for_each = { cluster = "eks.amazonaws.com", node = "ec2.amazonaws.com", deploy = "ecs-tasks.amazonaws.com" }
  name     = each.key
  path     = "/shop/"
  assume_role_policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Action = "sts:AssumeRole", Principal = { Service = each.value } }]
  })
}

resource "aws_iam_role_policy_attachment" "this" {
  for_each = {
    AmazonEKSClusterPolicy             = "cluster"
    AmazonEKSWorkerNodePolicy          = "node"
    AmazonEKS_CNI_Policy               = "node"
    AmazonEC2ContainerRegistryPullOnly = "node"
  }
  role       = aws_iam_role.this[each.value].name
  policy_arn = "arn:aws:iam::aws:policy/${each.key}"
}

resource "aws_eks_cluster" "shop" {
  name     = "shop"
  version  = local.is_first ? "1.33" : "1.34"
  role_arn = aws_iam_role.this["cluster"].arn
  tags     = local.tags

  enabled_cluster_log_types = local.is_first ? ["audit"] : ["api", "audit", "scheduler"]

  access_config {
    authentication_mode                         = "API_AND_CONFIG_MAP"
    bootstrap_cluster_creator_admin_permissions = true
  }

  upgrade_policy {
    support_type = local.is_first ? "EXTENDED" : "STANDARD"
  }

  vpc_config {
    subnet_ids          = slice(sort(data.aws_subnets.default.ids), 0, 2)
    public_access_cidrs = local.is_first ? ["0.0.0.0/0"] : ["127.0.0.0/8", "192.0.2.0/24"]
  }

  depends_on = [aws_iam_role_policy_attachment.this]
}

resource "aws_eks_node_group" "general" {
  cluster_name    = aws_eks_cluster.shop.name
  node_group_name = "general"
  version         = aws_eks_cluster.shop.version
  node_role_arn   = aws_iam_role.this["node"].arn
  subnet_ids      = data.aws_subnets.default.ids
  instance_types  = ["t3.micro"]
  disk_size       = 20
  labels          = local.tags
  tags            = local.tags

  scaling_config {
    min_size     = 1
    desired_size = 1
    max_size     = var.release
  }

  taint {
    key    = "release-${var.release}"
    effect = "PREFER_NO_SCHEDULE"
  }

  update_config {
    max_unavailable            = local.is_first ? 1 : null
    max_unavailable_percentage = local.is_first ? null : 50
  }
}

resource "aws_eks_access_entry" "deploy" {
  cluster_name      = aws_eks_cluster.shop.name
  principal_arn     = aws_iam_role.this["deploy"].arn
  kubernetes_groups = local.is_first ? ["viewers"] : ["editors", "viewers"]
  tags              = local.tags
}

resource "aws_eks_access_policy_association" "deploy" {
  cluster_name  = aws_eks_cluster.shop.name
  principal_arn = aws_eks_access_entry.deploy.principal_arn
  policy_arn    = "arn:aws:eks::aws:cluster-access-policy/AmazonEKSEditPolicy"

  access_scope {
    type       = "namespace"
    namespaces = ["web-${var.release}"]
  }
}

data "aws_eks_addon_version" "coredns" {
  addon_name         = "coredns"
  kubernetes_version = aws_eks_cluster.shop.version
}

resource "aws_eks_addon" "coredns" {
  cluster_name                = aws_eks_cluster.shop.name
  addon_name                  = "coredns"
  addon_version               = data.aws_eks_addon_version.coredns.version
  configuration_values        = jsonencode({ replicaCount = var.release })
  resolve_conflicts_on_update = "OVERWRITE"
  tags                        = local.tags
}

resource "aws_eks_pod_identity_association" "web" {
  cluster_name    = aws_eks_cluster.shop.name
  namespace       = "default"
  service_account = "web"
  role_arn        = aws_iam_role.this[local.is_first ? "deploy" : "node"].arn
  tags            = local.tags
}

resource "aws_iam_openid_connect_provider" "shop" {
  url            = aws_eks_cluster.shop.identity[0].oidc[0].issuer
  client_id_list = ["sts.amazonaws.com"]
}

data "aws_eks_cluster_auth" "shop" {
  name = aws_eks_cluster.shop.name
}

# The provider signs its own tokens. The test logs in with this one.
output "login" {
  sensitive = true
  value = {
    endpoint  = aws_eks_cluster.shop.endpoint
    authority = aws_eks_cluster.shop.certificate_authority[0].data
    token     = var.login ? data.aws_eks_cluster_auth.shop.token : null
  }
}
