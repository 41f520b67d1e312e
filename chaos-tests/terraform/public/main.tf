# A wildcard certificate, and an alarm and a rule that notify a topic.

terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}

provider "aws" {
  max_retries = 2
}

resource "aws_acm_certificate" "apps" {
  domain_name               = "www.example.com"
  subject_alternative_names = ["*.apps.example.com"]
  validation_method         = "DNS"
  tags                      = { team = "red" }
}

resource "aws_acm_certificate_validation" "apps" {
  certificate_arn         = aws_acm_certificate.apps.arn
  validation_record_fqdns = aws_acm_certificate.apps.domain_validation_options[*].resource_record_name
}

resource "aws_sns_topic" "pager" {
  name         = "pager"
  display_name = "Pager"
  tags         = { team = "red" }
}

resource "aws_sns_topic_policy" "pager" {
  arn = aws_sns_topic.pager.arn
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = { Service = ["cloudwatch.amazonaws.com", "events.amazonaws.com"] }
      Action    = "sns:Publish"
      Resource  = aws_sns_topic.pager.arn
    }]
  })
}

resource "aws_sns_topic_subscription" "ops" {
  topic_arn = aws_sns_topic.pager.arn
  protocol  = "email"
  endpoint  = "ops@example.com"
}

resource "aws_cloudwatch_metric_alarm" "expiry" {
  alarm_name          = "expiry"
  namespace           = "AWS/CertificateManager"
  metric_name         = "DaysToExpiry"
  dimensions          = { CertificateArn = aws_acm_certificate_validation.apps.certificate_arn }
  statistic           = "Minimum"
  period              = 60
  evaluation_periods  = 1
  comparison_operator = "LessThanThreshold"
  threshold           = var.days
  alarm_actions       = [aws_sns_topic.pager.arn]
}

resource "aws_cloudwatch_event_rule" "shop" {
  name          = "shop"
  event_pattern = jsonencode({ source = ["shop"] })
}

resource "aws_cloudwatch_event_target" "pager" {
  rule = aws_cloudwatch_event_rule.shop.name
  arn  = aws_sns_topic.pager.arn

  dead_letter_config {
    arn = aws_sns_topic.pager.arn
  }
}

variable "days" {
  default = 0
}
