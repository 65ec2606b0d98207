//! The fault, the facts and the advice of a finding.

use audit::report;

use crate::session::Fate::{Acknowledged, Denied};
use crate::session::Session;

fn text(session: &mut Session, guarantee: &str) -> String {
    report::text(&session.judge(&[&format!("orders -> invoices: {guarantee}")]).0)
}

#[test]
fn a_loss_is_blamed_on_the_error_that_it_met_and_not_on_a_later_kill() {
    for exits in [false, true] {
        let mut session = Session::new();
        session.feed(&["a"]).fetch(0).commit(1).fault("deny").output = "rejected";
        session.produce("a", Denied).output = "invoices";
        if exits {
            session.exit();
        }
        session.feed(&["b"]).fetch(1).produce("b", Acknowledged).commit(2).wait(7).kill();
        let text = text(&mut session, "at-least-once");
        assert!(text.starts_with("missing-output") && text.contains("fault  at 0.0 s: deny"), "{text}");
    }
}
