//! The clients never write to a replica.

use super::{Server, with};
use elenchus_core::process::NodeId;
use elenchus_systems::sql::SqlConnector;
use elenchus_systems::sql::description::{Protocol, SqlDescription};
use mysql_async::Row;
use mysql_async::prelude::Queryable;
use serde_json::json;

fn start(id: u32) -> Option<Server> {
    Server::start_with(|_| Some(vec![format!("--server-id={id}"), "--log-bin=changes".into()]))
}

/// Makes a server apply the changes that `source` has from now on.
async fn follow(replica: &Server, source: &Server) {
    let status: Row = source.connection().await.query_first("SHOW MASTER STATUS").await.unwrap().unwrap();
    let file: String = status.get(0).unwrap();
    let position: u64 = status.get(1).unwrap();
    let mut admin = replica.connection().await;
    let change = format!(
        "CHANGE MASTER TO master_host = '127.0.0.1', master_port = {}, master_user = 'elenchus', \
         master_log_file = '{file}', master_log_pos = {position}; START SLAVE",
        source.port
    );
    admin.query_drop(change).await.unwrap();
    for _ in 0..500 {
        let status: Row = admin.query_first("SHOW SLAVE STATUS").await.unwrap().unwrap();
        if status.get::<u32, _>("Master_Server_Id") != Some(0) {
            return;
        }
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
    panic!("the replica did not connect");
}

#[test]
fn a_writable_replica_is_refused_but_two_primaries_are_not() {
    let Some(second) = start(2) else { return };
    with(start(1), async |first| {
        drop(crate::requests::connect(&second.connector("serializable")).await);
        let set_up = async || {
            let description: SqlDescription = serde_json::from_value(json!({ "user": "elenchus" })).unwrap();
            let nodes = [("n1", first), ("n2", &second)];
            let nodes = nodes.map(|(name, server)| (NodeId::new(name), format!("127.0.0.1:{}", server.port)));
            SqlConnector::new(Protocol::Mysql, &description, None, nodes).set_up().await
        };
        follow(&second, first).await;
        let why = set_up().await.expect_err("n2 is a replica").to_string();
        assert!(why.starts_with("n2 is a replica") && why.contains("`read_only`"), "{why}");
        follow(first, &second).await;
        set_up().await.expect("each server gets the other's writes");
    });
}
