# Parameters of every type. The second release changes values, a description, a tier and tags in place.

resource "aws_ssm_parameter" "secret" {
  name        = "/terraform/db/password"
  type        = "SecureString"
  value       = "$ecret ${var.release}\n"
  description = var.release == 1 ? "first" : null
  tags        = { "release-${var.release}" = "yes", empty = "" }
}

resource "aws_ssm_parameter" "list" {
  name            = "terraform-hosts"
  type            = "StringList"
  insecure_value  = "a,b,${var.release}"
  allowed_pattern = "^[a-z0-9,]+$"
  tier            = var.release == 1 ? "Standard" : "Advanced"
}

resource "aws_ssm_parameter" "text" {
  name      = "/terraform/mode"
  type      = "String"
  value     = "fast"
  data_type = "text"
}

data "aws_ssm_parameters_by_path" "all" {
  path       = "/terraform"
  recursive  = true
  depends_on = [aws_ssm_parameter.secret, aws_ssm_parameter.text]

  lifecycle {
    postcondition {
      condition     = contains(self.values, aws_ssm_parameter.secret.value) && length(self.names) == 2
      error_message = "The path does not return the parameters."
    }
  }
}
