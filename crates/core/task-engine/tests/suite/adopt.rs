//! Recovery after an agent restart or lost events.

use crate::fixture::check;
use expect_test::expect;

#[test]
fn adopts_running_containers_without_restarting() {
    check(
        "app essential\n side",
        "@9 adopt app=running side=running\n step",
        expect![[r#"
        @9 adopt app=running side=running -> RUNNING []
        step                         -> RUNNING []
        RUNNING
          app RUNNING
          side RUNNING"#]],
    );
}

/// An agent's checkpoint may be older than the host's state.
#[test]
fn removes_running_container_of_stopped_task() {
    check(
        "app essential",
        "@9 adopt app=3\n clean\n removed\n adopt app=running\n step",
        expect![[r#"
            @9 adopt app=3               -> STOPPED [] wake 100009
            clean                        -> STOPPED [remove] wake 5009
            removed                      -> STOPPED []
            adopt app=running            -> STOPPED [remove] wake 5009
            step                         -> STOPPED [] wake 5009
            STOPPED EssentialContainerExited: Essential container in task exited
              app STOPPED 3"#]],
    );
}

#[test]
fn reports_exit_code_from_downtime() {
    check(
        "app essential",
        "@9 adopt app=3",
        expect![[r#"
        @9 adopt app=3               -> STOPPED [] wake 100009
        STOPPED EssentialContainerExited: Essential container in task exited
          app STOPPED 3"#]],
    );
}

#[test]
fn resumes_interrupted_creation() {
    check(
        "app essential\n side",
        "@9 adopt app=created\n sandbox\n started app\n pulled img-side",
        expect![[r#"
        @9 adopt app=created         -> PENDING [sandbox start:app pull:img-side] wake 10009
        sandbox                      -> PENDING [] wake 10009
        started app                  -> PENDING [] wake 60009
        pulled img-side              -> PENDING [create:side] wake 20009
        PENDING
          app RUNNING
          side PENDING"#]],
    );
}

#[test]
fn reports_containers_lost_by_host() {
    check(
        "app essential",
        "step\n sandbox\n pulled img-app\n created app\n started app\n @90 adopt",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-app               -> PENDING [create:app] wake 20000
            created app                  -> PENDING [start:app] wake 10000
            started app                  -> RUNNING []
            @90 adopt                    -> STOPPED [] wake 100090
            STOPPED EssentialContainerExited: Essential container in task exited
              app STOPPED (CannotInspectContainerError: container app no longer exists on this instance)"#]],
    );
}

#[test]
fn resumes_stop_after_agent_restart() {
    check(
        "app essential",
        "step\n sandbox\n pulled img-app\n created app\n started app\n @100 stop\n @200 adopt app=running\n @30100 step",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-app               -> PENDING [create:app] wake 20000
            created app                  -> PENDING [start:app] wake 10000
            started app                  -> RUNNING []
            @100 stop                    -> STOPPING [term:app] wake 5100
            @200 adopt app=running       -> STOPPING [term:app] wake 5200
            @30100 step                  -> STOPPING [kill:app] wake 35100
            STOPPING
              app RUNNING"#]],
    );
}

#[test]
fn reconcile_recovers_lost_events() {
    check(
        "app essential\n side",
        "step\n sandbox\n pulled img-app\n pulled img-side\n created app\n created side\n started app\n started side
         reconcile app=running side=0\n reconcile side=0",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app pull:img-side] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-app               -> PENDING [create:app] wake 20000
            pulled img-side              -> PENDING [create:side] wake 20000
            created app                  -> PENDING [start:app] wake 10000
            created side                 -> PENDING [start:side] wake 10000
            started app                  -> PENDING [] wake 10000
            started side                 -> RUNNING []
            reconcile app=running side=0 -> RUNNING []
            reconcile side=0             -> STOPPED [] wake 100000
            STOPPED EssentialContainerExited: Essential container in task exited
              app STOPPED (CannotInspectContainerError: container app no longer exists on this instance)
              side STOPPED 0"#]],
    );
}
