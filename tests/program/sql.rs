//! The routing and the statement forms of the SQL clients, against PostgreSQL. The tests are skipped without it.

use crate::common::Store;
use crate::common::live::turn;
use crate::common::verdicts::Verdicts;
use crate::repro::server::{Server, program};
use crate::repro::{BUSY, busy_server, run};

fn psql(server: &Server, sql: &str) {
    let port = server.port.to_string();
    let output =
        program("psql").args(["-h", "127.0.0.1", "-U", "postgres", "-p", &port, "-Xc", sql]).output();
    assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
}

fn verdicts(store: &Store) -> Verdicts {
    Verdicts::of(&store.0.join("store/latest"))
}

fn test(servers: &[&Server]) -> String {
    let addresses: Vec<String> = servers.iter().map(|server| format!("127.0.0.1:{}", server.port)).collect();
    format!("test --system postgres --at {} {BUSY}", addresses.join(","))
}

#[test]
#[ignore = "slow: the gate runs it"]
fn gate_only_clients_find_the_node_that_accepts_writes() {
    let replica = Server::start_with(|_| Some(vec!["-c", "default_transaction_read_only=on"]));
    let Some((replica, primary)) = replica.zip(busy_server()) else { return };
    let (_turn, store) = (turn(), Store::new("route"));
    let both = test(&[&replica, &primary]);
    run(&store, &format!("{both} --route primary -w predicate"), 0, "no replica was read");
    run(&store, &format!("{both} --route replica-reads -w bank"), 254, "a replica that lags");
    run(&store, &format!("{both} --route replica-reads"), 254, "--consistency consistent-view");
    run(&store, &test(&[&replica]), 255, "--route primary");
    run(&store, &format!("{} --route primary", test(&[&replica])), 255, "n1 is a replica");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_two_primaries_both_keep_their_clients() {
    let Some((one, other)) = busy_server().zip(busy_server()) else { return };
    let (_turn, store) = (turn(), Store::new("route"));
    let said = run(&store, &format!("{} --route primary -w set", test(&[&one, &other])), 1, "");
    verdicts(&store).expect_anomaly("convergence", "diverged-replicas");
    assert!(said.contains(" on n1") && said.contains(" on n2"), "{said}");
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_a_defect_in_one_form_of_statement_is_found() {
    let Some(server) = busy_server() else { return };
    let (_turn, store) = (turn(), Store::new("forms"));
    let test = format!(
        "{} --converges false --session-isolation repeatable-read --consistency snapshot-isolation",
        test(&[&server])
    );
    run(&store, &test, 0, "");
    verdicts(&store).expect("isolation", "valid");
    psql(
        &server,
        "CREATE FUNCTION damage() RETURNS trigger AS $$BEGIN NEW.v = NEW.v || '777 '; RETURN NEW; END$$ LANGUAGE plpgsql",
    );
    for (event, condition) in [("UPDATE", "NEW.i <> OLD.i"), ("INSERT", "NEW.v LIKE '% % '")] {
        let trigger = format!(
            "CREATE OR REPLACE TRIGGER t BEFORE {event} ON elenchus_0 FOR EACH ROW WHEN ({condition}) EXECUTE FUNCTION damage()"
        );
        psql(&server, &trigger);
        run(&store, &test, 1, "");
        verdicts(&store).expect_anomaly("isolation", "garbage-read");
    }
}
