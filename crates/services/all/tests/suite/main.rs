//! Tests of the services on a real single master. The modules `every_operation` and `generated` cover every
//! service in the list; each other module tests the behavior of one service.
#![expect(clippy::unwrap_used, reason = "a panic fails the test")]

mod application_autoscaling;
mod autoscaling;
mod bad_rows;
mod both_apis;
mod chunks;
mod cloud_map;
mod cloudwatch;
mod ec2;
mod ecr;
mod eks;
mod elb;
mod events;
mod every_operation;
mod examples;
mod fidelity;
mod fis;
mod generated;
mod iam_access;
mod iam_policies;
mod iam_roles;
mod iam_users;
mod idle;
mod lambda;
mod log_shipping;
mod logs;
mod master;
mod oidc_issuer;
mod protocols;
mod recorded;
mod registry;
mod run_command;
mod secrets_manager;
mod ssm;
mod sts;
mod sts_web_identity;
mod task_roles;
