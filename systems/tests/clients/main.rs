//! The clients, most of them with a real server on loopback.

mod certificates;
mod consul;
mod cut;
mod described;
mod etcd;
mod exec;
mod mysql;
#[path = "../../../tests/common/needs.rs"]
mod needs;
#[path = "../../../tests/common/ports.rs"]
mod ports;
mod postgres;
mod requests;
mod zookeeper;
