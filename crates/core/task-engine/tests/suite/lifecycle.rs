//! The normal lifecycle from pull to RUNNING, with dependencies and health checks.

use crate::fixture::check;
use expect_test::expect;

#[test]
fn container_runs_through_full_lifecycle() {
    check(
        "app essential",
        "step\n @10 sandbox\n @20 pulled img-app\n @30 created app\n @40 started app\n @500 exit app 3\n @100500 step\n removed",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app] wake 20000
            @10 sandbox                  -> PENDING [] wake 60000
            @20 pulled img-app           -> PENDING [create:app] wake 20020
            @30 created app              -> PENDING [start:app] wake 10030
            @40 started app              -> RUNNING []
            @500 exit app 3              -> STOPPED [] wake 100500
            @100500 step                 -> STOPPED [remove] wake 105500
            removed                      -> STOPPED []
            STOPPED EssentialContainerExited: Essential container in task exited
              app STOPPED 3"#]],
    );
}

#[test]
fn dependents_start_when_their_condition_holds() {
    check(
        "init\n db after=init:SUCCESS health\n app essential after=db:HEALTHY after=init:COMPLETE",
        "step\n sandbox\n pulled img-init\n pulled img-db\n pulled img-app\n created init\n created db\n created app
         @10 started init\n @20 exit init 0\n @30 started db\n @10030 step\n @10040 healthy db\n @10050 started app",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-init pull:img-db pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-init              -> PENDING [create:init] wake 20000
            pulled img-db                -> PENDING [create:db] wake 20000
            pulled img-app               -> PENDING [create:app] wake 20000
            created init                 -> PENDING [start:init] wake 10000
            created db                   -> PENDING [] wake 10000
            created app                  -> PENDING [] wake 10000
            @10 started init             -> PENDING []
            @20 exit init 0              -> PENDING [start:db] wake 10020
            @30 started db               -> PENDING [] wake 10030
            @10030 step                  -> PENDING [check:db] wake 12030
            @10040 healthy db            -> PENDING [start:app] wake 20030
            @10050 started app           -> RUNNING [] wake 20030
            RUNNING
              init STOPPED 0
              db RUNNING HEALTHY
              app RUNNING"#]],
    );
}

#[test]
fn image_is_pulled_once_for_all_containers() {
    check(
        "a image=x essential\n b image=x",
        "step\n pulled x\n sandbox",
        expect![[r#"
        step                         -> PENDING [sandbox pull:x] wake 20000
        pulled x                     -> PENDING [] wake 20000
        sandbox                      -> PENDING [create:a create:b] wake 20000
        PENDING
          a PENDING
          b PENDING"#]],
    );
}

#[test]
fn health_failures_in_start_period_are_ignored() {
    check(
        "app essential health",
        "step\n sandbox\n pulled img-app\n created app\n started app
         @10000 step\n @10001 unhealthy app\n @20000 step\n @20001 unhealthy app\n @30000 step\n @30001 unhealthy app\n @40000 step\n @40001 healthy app",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-app               -> PENDING [create:app] wake 20000
            created app                  -> PENDING [start:app] wake 10000
            started app                  -> RUNNING [] wake 10000
            @10000 step                  -> RUNNING [check:app] wake 12000
            @10001 unhealthy app         -> RUNNING [] wake 20000
            @20000 step                  -> RUNNING [check:app] wake 22000
            @20001 unhealthy app         -> RUNNING [] wake 30000
            @30000 step                  -> RUNNING [check:app] wake 32000
            @30001 unhealthy app         -> RUNNING [] wake 40000
            @40000 step                  -> RUNNING [check:app] wake 42000
            @40001 healthy app           -> RUNNING [] wake 50000
            RUNNING HEALTHY
              app RUNNING HEALTHY"#]],
    );
}

#[test]
fn failed_non_essential_container_does_not_stop_task() {
    check(
        "app essential\n side",
        "step\n sandbox\n pulled img-app\n fail pull:img-side CannotPullContainerError: no\n created app\n started app",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app pull:img-side] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-app               -> PENDING [create:app] wake 20000
            fail pull:img-side CannotPullContainerError: no -> PENDING [] wake 20000
            created app                  -> PENDING [start:app] wake 10000
            started app                  -> RUNNING []
            RUNNING
              app RUNNING
              side STOPPED (CannotPullContainerError: no)"#]],
    );
}
