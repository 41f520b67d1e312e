resource "aws_elb" "classic" {
  name                = "classic"
  subnets             = aws_subnet.public[*].id
  security_groups     = [aws_security_group.balancer.id]
  idle_timeout        = local.first ? 60 : 90
  connection_draining = !local.first
  listener {
    lb_protocol        = "https"
    lb_port            = 18600
    instance_protocol  = "http"
    instance_port      = 8080
    ssl_certificate_id = aws_acm_certificate.main.arn
  }
  listener {
    lb_protocol       = "tcp"
    lb_port           = local.first ? 18601 : 18602
    instance_protocol = "tcp"
    instance_port     = 2525
  }
  health_check {
    target              = "HTTP:8080/"
    interval            = 10 * var.release
    timeout             = 3
    healthy_threshold   = 2
    unhealthy_threshold = 2
  }
}

resource "aws_lb_cookie_stickiness_policy" "classic" {
  name                     = "sticky"
  load_balancer            = aws_elb.classic.id
  lb_port                  = 18600
  cookie_expiration_period = 600
}

resource "aws_proxy_protocol_policy" "classic" {
  load_balancer  = aws_elb.classic.name
  instance_ports = ["2525"]
}
