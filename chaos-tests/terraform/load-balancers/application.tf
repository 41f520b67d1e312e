resource "aws_lb" "web" {
  name                       = "web"
  subnets                    = aws_subnet.public[*].id
  security_groups            = [aws_security_group.balancer.id]
  idle_timeout               = local.first ? 60 : 120
  drop_invalid_header_fields = true
}

resource "aws_lb_target_group" "web" {
  for_each             = toset(["blue", "green"])
  name                 = each.key
  vpc_id               = aws_vpc.main.id
  target_type          = "ip"
  protocol             = "HTTP"
  port                 = 8080
  deregistration_delay = 5
  health_check {
    matcher             = "200-299"
    interval            = 5
    timeout             = 2
    unhealthy_threshold = local.first ? 2 : 3
  }
  stickiness {
    type    = "lb_cookie"
    enabled = !local.first
  }
}

resource "aws_lb_target_group_attachment" "web" {
  target_group_arn = aws_lb_target_group.web["blue"].arn
  target_id        = "10.42.0.100"
}

resource "aws_lb_listener" "http" {
  load_balancer_arn = aws_lb.web.arn
  protocol          = "HTTP"
  port              = 18080
  default_action {
    type = "redirect"
    redirect {
      protocol    = "HTTPS"
      port        = "18443"
      status_code = "HTTP_301"
    }
  }
}

resource "aws_lb_listener" "https" {
  load_balancer_arn = aws_lb.web.arn
  protocol          = "HTTPS"
  port              = 18443
  certificate_arn   = aws_acm_certificate.main.arn
  ssl_policy        = local.first ? null : "ELBSecurityPolicy-TLS13-1-3-2021-06"
  default_action {
    type = "fixed-response"
    fixed_response {
      status_code  = "404"
      content_type = "text/plain"
      message_body = "release ${var.release}"
    }
  }
}

resource "aws_lb_listener_certificate" "https" {
  listener_arn    = aws_lb_listener.https.arn
  certificate_arn = aws_acm_certificate.main.arn
}

resource "aws_lb_listener_rule" "path" {
  listener_arn = aws_lb_listener.https.arn
  priority     = local.first ? 10 : 20
  condition {
    path_pattern {
      values = local.first ? ["/shop/*"] : ["/shop/*", "/api/*"]
    }
  }
  action {
    type             = "forward"
    target_group_arn = aws_lb_target_group.web["blue"].arn
  }
}

resource "aws_lb_listener_rule" "weighted" {
  listener_arn = aws_lb_listener.https.arn
  priority     = 30
  condition {
    host_header {
      values = ["*.example.com"]
    }
  }
  condition {
    http_header {
      http_header_name = "X-Beta"
      values           = ["yes"]
    }
  }
  condition {
    http_request_method {
      values = ["GET"]
    }
  }
  condition {
    query_string {
      value = "beta"
    }
  }
  condition {
    source_ip {
      values = ["10.0.0.0/8"]
    }
  }
  action {
    type = "forward"
    forward {
      dynamic "target_group" {
        for_each = { blue = 10, green = var.release }
        content {
          arn    = aws_lb_target_group.web[target_group.key].arn
          weight = target_group.value
        }
      }
      stickiness {
        enabled  = true
        duration = 60
      }
    }
  }
}
