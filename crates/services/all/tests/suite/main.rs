//! Tests of the services on a real single master. The modules `every_operation` and `generated` cover every
//! service in the list; each other module tests the behavior of one service.

mod every_operation;
mod generated;
mod master;
mod ssm;
