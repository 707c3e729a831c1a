//! The COMMIT of a transaction that has failed without the client noticing.

use super::postgres::Postgres;
use super::session::{Session, Settings};
use std::rc::Rc;
use std::time::Duration;
use tokio::task::LocalSet;

#[path = "../../../tests/common/needs.rs"]
pub(crate) mod needs;
#[path = "../../../tests/common/ports.rs"]
pub(crate) mod ports;
#[path = "../../tests/clients/postgres/server.rs"]
pub(crate) mod server;

#[test]
fn the_commit_of_a_failed_transaction_is_an_error() {
    let Some(server) = server::Server::start() else { return };
    let description = serde_json::from_str("{}").expect("every key has a default");
    let (host, encryption) = ("127.0.0.1".into(), Rc::default());
    let (port, schema) = (server.port, Default::default());
    let endpoint = crate::proxy::Endpoint::direct(format!("{host}:{port}"));
    let settings = Rc::new(Settings {
        autocommit: false,
        host,
        port,
        endpoint,
        password: None,
        description,
        prepare: true,
        encryption,
        schema,
    });
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("a runtime");
    LocalSet::new().block_on(&runtime, async {
        let mut session = loop {
            match Postgres::open(&settings).await {
                Ok(session) => break session,
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        };
        session.begin().await.expect("a transaction");
        assert!(session.client.batch_execute("SELECT 1 / 0").await.is_err());
        let error = session.commit().await.expect_err("nothing was committed");
        assert!(error.is_certain && error.text.starts_with("25P02"), "{error:?}");
        session.roll_back().await;
        session.begin().await.expect("the failed one has ended");
        session.commit().await.expect("this one has not failed");
    });
}
