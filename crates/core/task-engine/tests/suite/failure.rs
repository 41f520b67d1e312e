//! Failure handling and the resulting ECS reasons.

use crate::fixture::{check, outcome};
use expect_test::expect;

#[test]
fn failed_pull_fails_task() {
    check(
        "app essential",
        "step\n sandbox\n fail pull:img-app CannotPullContainerError: no such image",
        expect![[r#"
        step                         -> PENDING [sandbox pull:img-app] wake 20000
        sandbox                      -> PENDING [] wake 60000
        fail pull:img-app CannotPullContainerError: no such image -> STOPPED [] wake 100000
        STOPPED TaskFailedToStart: Task failed to start
          app STOPPED (CannotPullContainerError: no such image)"#]],
    );
}

#[test]
fn reports_oom_kill() {
    check(
        "app essential",
        "step\n sandbox\n pulled img-app\n created app\n started app\n exit app 137 oom",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-app               -> PENDING [create:app] wake 20000
            created app                  -> PENDING [start:app] wake 10000
            started app                  -> RUNNING []
            exit app 137 oom             -> STOPPED [] wake 100000
            STOPPED EssentialContainerExited: Essential container in task exited
              app STOPPED 137 (OutOfMemoryError: Container killed due to memory usage)"#]],
    );
}

#[test]
fn retries_unavailable_runtime_up_to_limit() {
    check(
        "app essential",
        "step\n fail sandbox transient InternalError: no daemon\n @600 step\n fail sandbox transient InternalError: no daemon
         @2000 step\n fail sandbox transient InternalError: no daemon",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app] wake 20000
            fail sandbox transient InternalError: no daemon -> PENDING [] wake 385
            @600 step                    -> PENDING [sandbox] wake 20600
            fail sandbox transient InternalError: no daemon -> PENDING [] wake 1516
            @2000 step                   -> PENDING [sandbox] wake 22000
            fail sandbox transient InternalError: no daemon -> STOPPED [] wake 102000
            STOPPED TaskFailedToStart: Task failed to start
              app STOPPED (transient InternalError: no daemon)"#]],
    );
}

/// Models a Docker daemon restart that outlasts the health check's retries.
#[test]
fn unavailable_runtime_does_not_affect_health() {
    check(
        "app essential health",
        "step\n sandbox\n pulled img-app\n created app\n started app\n @10000 step\n healthy app
         @20000 step\n fail check:app transient InternalError: no daemon\n @30000 step
         fail check:app transient InternalError: no daemon\n @40000 step\n fail check:app timeout DockerTimeoutError",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-app               -> PENDING [create:app] wake 20000
            created app                  -> PENDING [start:app] wake 10000
            started app                  -> RUNNING [] wake 10000
            @10000 step                  -> RUNNING [check:app] wake 12000
            healthy app                  -> RUNNING [] wake 20000
            @20000 step                  -> RUNNING [check:app] wake 22000
            fail check:app transient InternalError: no daemon -> RUNNING [] wake 30000
            @30000 step                  -> RUNNING [check:app] wake 32000
            fail check:app transient InternalError: no daemon -> RUNNING [] wake 40000
            @40000 step                  -> RUNNING [check:app] wake 42000
            fail check:app timeout DockerTimeoutError -> RUNNING [] wake 50000
            RUNNING HEALTHY
              app RUNNING HEALTHY"#]],
    );
}

/// The result may still arrive just after the check has timed out.
#[test]
fn timed_out_health_check_counts_as_failure() {
    let late = |at: u64| format!("@{at} step\n @{} step\n @{} healthy app\n", at + 2000, at + 2500);
    let scenario =
        format!("sandbox\n pulled img-app\n created app\n started app\n {}{}", late(20_000), late(30_000));
    let (_, summary) = outcome("app essential health", &scenario);
    assert_eq!(summary, "RUNNING UNHEALTHY\n  app RUNNING UNHEALTHY");
}

#[test]
fn hung_pull_times_out() {
    check(
        "app essential",
        "step\n sandbox\n @59999 step\n @60000 step",
        expect![[r#"
        step                         -> PENDING [sandbox pull:img-app] wake 20000
        sandbox                      -> PENDING [] wake 60000
        @59999 step                  -> PENDING [] wake 60000
        @60000 step                  -> STOPPED [] wake 160000
        STOPPED TaskFailedToStart: Task failed to start
          app STOPPED (DockerTimeoutError: Could not transition to pulled; timed out after waiting 1m0s)"#]],
    );
}

#[test]
fn hung_start_times_out_and_removes_container() {
    check(
        "app essential",
        "step\n sandbox\n pulled img-app\n created app\n @10000 step\n @10010 removed",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-app               -> PENDING [create:app] wake 20000
            created app                  -> PENDING [start:app] wake 10000
            @10000 step                  -> DEPROVISIONING [remove] wake 15000
            @10010 removed               -> STOPPED []
            STOPPED TaskFailedToStart: Task failed to start
              app STOPPED (DockerTimeoutError: Could not transition to started; timed out after waiting 10s)"#]],
    );
}

#[test]
fn late_start_is_stopped() {
    check(
        "app essential",
        "step\n sandbox\n pulled img-app\n created app\n @10000 step\n @10005 started app\n @10010 exit app 143",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-app               -> PENDING [create:app] wake 20000
            created app                  -> PENDING [start:app] wake 10000
            @10000 step                  -> DEPROVISIONING [remove] wake 15000
            @10005 started app           -> DEPROVISIONING [term:app] wake 15000
            @10010 exit app 143          -> STOPPED [] wake 15000
            STOPPED TaskFailedToStart: Task failed to start
              app STOPPED 143 (DockerTimeoutError: Could not transition to started; timed out after waiting 10s)"#]],
    );
}

#[test]
fn failed_dependency_fails_task() {
    check(
        "init\n app essential after=init:SUCCESS",
        "step\n sandbox\n pulled img-init\n pulled img-app\n created init\n created app\n started init\n exit init 2",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-init pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-init              -> PENDING [create:init] wake 20000
            pulled img-app               -> PENDING [create:app] wake 20000
            created init                 -> PENDING [start:init] wake 10000
            created app                  -> PENDING [] wake 10000
            started init                 -> PENDING []
            exit init 2                  -> STOPPED [] wake 100000
            STOPPED TaskFailedToStart: Task failed to start
              init STOPPED 2
              app STOPPED (CannotStartContainerError: dependency init exited with code 2)"#]],
    );
}

#[test]
fn dependency_timeout_fails_task() {
    check(
        "init start=5\n app essential after=init:COMPLETE",
        "step\n sandbox\n pulled img-init\n pulled img-app\n created init\n created app\n started init\n @4999 step\n @5000 step",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-init pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-init              -> PENDING [create:init] wake 20000
            pulled img-app               -> PENDING [create:app] wake 20000
            created init                 -> PENDING [start:init] wake 10000
            created app                  -> PENDING [] wake 10000
            started init                 -> PENDING [] wake 5000
            @4999 step                   -> PENDING [] wake 5000
            @5000 step                   -> STOPPING [term:init] wake 10000
            STOPPING TaskFailedToStart: Task failed to start
              init RUNNING
              app STOPPED (CannotStartContainerError: dependency init was not COMPLETE within 5 s)"#]],
    );
}

#[test]
fn exit_reported_before_start_is_kept() {
    check(
        "app essential",
        "step\n sandbox\n pulled img-app\n created app\n exit app 1\n started app",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-app               -> PENDING [create:app] wake 20000
            created app                  -> PENDING [start:app] wake 10000
            exit app 1                   -> STOPPING [] wake 10000
            started app                  -> STOPPED [] wake 100000
            STOPPED EssentialContainerExited: Essential container in task exited
              app STOPPED 1"#]],
    );
}
