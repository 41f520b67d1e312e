//! Stopping: reverse dependency order, SIGTERM first and then SIGKILL.

use crate::fixture::{check, outcome};
use expect_test::expect;

#[test]
fn dependents_stop_before_dependencies() {
    check(
        "db essential\n app essential after=db:START",
        "step\n sandbox\n pulled img-db\n pulled img-app\n created db\n created app\n started db\n started app
         @100 stop\n @110 signalled app 15\n @120 exit app 143\n @130 signalled db 15\n @140 exit db 0",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-db pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-db                -> PENDING [create:db] wake 20000
            pulled img-app               -> PENDING [create:app] wake 20000
            created db                   -> PENDING [start:db] wake 10000
            created app                  -> PENDING [] wake 10000
            started db                   -> PENDING [start:app] wake 10000
            started app                  -> RUNNING []
            @100 stop                    -> STOPPING [term:app] wake 5100
            @110 signalled app 15        -> STOPPING [] wake 30100
            @120 exit app 143            -> STOPPING [term:db] wake 5120
            @130 signalled db 15         -> STOPPING [] wake 30120
            @140 exit db 0               -> STOPPED [] wake 100140
            STOPPED
              db STOPPED 0
              app STOPPED 143"#]],
    );
}

#[test]
fn volume_and_link_consumers_stop_first() {
    for relation in ["volumes", "link"] {
        let scenario = "sandbox\n pulled img-db\n pulled img-app\n created db\n created app\n started db\n started app\n stop\n \
                     exit app 143\n exit db 0";
        let (actions, _) = outcome(&format!("db essential\n app essential {relation}=db"), scenario);
        let stops: Vec<&String> = actions.iter().filter(|action| action.starts_with("term:")).collect();
        assert_eq!(stops, ["term:app", "term:db"], "{relation}");
    }
}

#[test]
fn kills_container_after_stop_timeout() {
    check(
        "app essential stop=5",
        "step\n sandbox\n pulled img-app\n created app\n started app\n @100 stop\n @110 signalled app 15\n @5099 step
         @5100 step\n @5110 signalled app 9\n @5120 exit app 137",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-app               -> PENDING [create:app] wake 20000
            created app                  -> PENDING [start:app] wake 10000
            started app                  -> RUNNING []
            @100 stop                    -> STOPPING [term:app] wake 5100
            @110 signalled app 15        -> STOPPING [] wake 5100
            @5099 step                   -> STOPPING [] wake 5100
            @5100 step                   -> STOPPING [kill:app] wake 10100
            @5110 signalled app 9        -> STOPPING [] wake 10100
            @5120 exit app 137           -> STOPPED [] wake 105120
            STOPPED
              app STOPPED 137"#]],
    );
}

#[test]
fn unkillable_container_is_reported_and_stays_stopping() {
    check(
        "app essential stop=1",
        "step\n sandbox\n pulled img-app\n created app\n started app\n @100 stop\n @101 signalled app 15\n @1100 step
         @1101 signalled app 9\n @6100 step\n @6101 signalled app 9\n @11100 step\n @11101 signalled app 9",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-app               -> PENDING [create:app] wake 20000
            created app                  -> PENDING [start:app] wake 10000
            started app                  -> RUNNING []
            @100 stop                    -> STOPPING [term:app] wake 1100
            @101 signalled app 15        -> STOPPING [] wake 1100
            @1100 step                   -> STOPPING [kill:app] wake 6100
            @1101 signalled app 9        -> STOPPING [] wake 6100
            @6100 step                   -> STOPPING [kill:app] wake 11100
            @6101 signalled app 9        -> STOPPING [] wake 11100
            @11100 step                  -> STOPPING [kill:app] wake 16100
            @11101 signalled app 9       -> STOPPING [] wake 16100
            STOPPING
              app RUNNING (CannotStopContainerError: the container did not exit after 2 SIGKILLs)"#]],
    );
}

#[test]
fn unstarted_task_stops_immediately() {
    check(
        "app essential",
        "stop\n clean\n removed",
        expect![[r#"
        stop                         -> STOPPED [] wake 100000
        clean                        -> STOPPED [remove] wake 5000
        removed                      -> STOPPED []
        STOPPED
          app STOPPED"#]],
    );
}

#[test]
fn stop_does_not_wait_for_pull() {
    check(
        "app essential",
        "step\n sandbox\n @50 stop\n @60 pulled img-app",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            @50 stop                     -> STOPPED [] wake 100050
            @60 pulled img-app           -> STOPPED [] wake 100050
            STOPPED
              app STOPPED"#]],
    );
}

#[test]
fn stop_waits_for_start_in_flight() {
    check(
        "app essential",
        "step\n sandbox\n pulled img-app\n created app\n @50 stop\n @60 started app\n @70 exit app 143",
        expect![[r#"
            step                         -> PENDING [sandbox pull:img-app] wake 20000
            sandbox                      -> PENDING [] wake 60000
            pulled img-app               -> PENDING [create:app] wake 20000
            created app                  -> PENDING [start:app] wake 10000
            @50 stop                     -> STOPPING [] wake 10000
            @60 started app              -> STOPPING [term:app] wake 5060
            @70 exit app 143             -> STOPPED [] wake 100070
            STOPPED
              app STOPPED 143"#]],
    );
}
