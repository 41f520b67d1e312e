use barque_model::Scope;
use barque_state::builder::Builder;

use super::*;

struct Store(Builder);

impl Store {
    fn new() -> Self {
        Self(Builder::new("default"))
    }

    fn transact<T>(&mut self, run: impl FnOnce(&mut Transaction<'_>) -> Result<T, StoreError>) -> T {
        let scope = Scope { region: "us-east-1".into(), account: "000000000000".into() };
        let mut tx = Transaction::new(View::new(self.0.state(), self.0.now(), &scope, None), [0; 32]);
        let output = run(&mut tx).unwrap();
        if let Some(command) = tx.into_command() {
            self.0.accept(command);
        }
        output
    }

    /// Issues a token that is valid for 10 s, for a session of 100 s.
    fn issue(&mut self, token: &str, owner: &str) {
        let now = self.0.wait_ms(1).now().0;
        let grant = Grant {
            secret_sha256: digest(token),
            owner: owner.into(),
            identity: String::new(),
            token_expires_at_ms: now + 10_000,
            session_expires_at_ms: now + 100_000,
        };
        self.transact(|tx| insert(tx, &grant));
    }

    fn redeem(&mut self, token: &str, secret: &str) -> bool {
        self.transact(|tx| redeem(tx, token, secret)).is_some()
    }

    fn is_valid(&mut self, secret: &str) -> bool {
        self.transact(|tx| find(tx, secret)).is_some()
    }
}

#[test]
fn tokens_work_once_and_expire_before_their_sessions() {
    let mut store = Store::new();
    store.issue("early", "ann");
    store.issue("late", "ann");
    assert!(store.redeem("early", "session"));
    assert!(!store.redeem("early", "other"), "the token is used");
    assert!(!store.redeem("session", "other"), "a session is not a token");
    store.0.wait_ms(10_000);
    assert!(!store.redeem("late", "other"), "the token has expired");
    assert!(store.is_valid("session"));
    store.0.wait_ms(90_000);
    assert!(!store.is_valid("session"));
    store.issue("new", "bob");
    assert_eq!(store.0.state().store().count(Grant::KIND), 1, "expired rows are deleted");
}

#[test]
fn owner_at_its_limit_displaces_only_its_own_rows() {
    let mut store = Store::new();
    store.issue("bob", "bob");
    for number in 0..=OWNER_ROWS_MAX {
        store.issue(&number.to_string(), "ann");
    }
    assert_eq!(["bob", "0", "1"].map(|token| store.is_valid(token)), [true, false, true]);
}
