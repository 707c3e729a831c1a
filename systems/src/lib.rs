//! Systems under test. Each has an adapter (how to start nodes, find leaders and set clocks) and clients.
//!
//! An adapter knows nothing about faults or workloads. It returns the command that starts a node instead of
//! running it, and runs only the other programs in a cluster description: install steps, probes and clients.
//!
//! | module | contents |
//! |---|---|
//! | [`described`] | the user's own system, as a campaign file describes it |
//! | [`described::client`] | how to add a client kind |
//! | [`etcd`], `http_client`, [`exec`] | the etcd client, the HTTP client and client programs |
//! | `consul` | the Consul client |
//! | `zookeeper` | the ZooKeeper client |
//! | [`sql`] | the SQL clients |
//! | `catalogue` | the campaigns of known systems, embedded |
//! | `redis` | the Redis and Valkey client |
//! | `s3` | the client of S3-compatible object stores |
//! | [`conformance`] | checks that a client supports the capabilities it claims |
//! | [`http`] | an HTTP connection, for clients and probes |
//! | `tls` | the TLS keys of the built-in clients, and encrypted streams |
//! | `proxy` | the proxy between clients and nodes, for the `connections` fault |
//! | [`memory`] | an in-process map that never fails |
//! | [`simulated`] | the bundled cluster's nodes in virtual time |

#[cfg(unix)]
pub mod antithesis;
pub mod bundled;
pub mod catalogue;
pub mod conformance;
mod consul;
pub mod described;
pub mod etcd;
pub mod exec;
pub mod http;
mod http_client;
mod lease;
pub mod memory;
pub mod proxy;
mod redis;
mod s3;
mod scalar;
#[cfg(unix)]
pub mod simulated;
pub mod sql;
mod stored_text;
mod tls;
mod zookeeper;

/// The built-in kinds of `[cluster.client]`, in the order in which they are listed.
const CLIENT_KINDS: &[described::client::ClientKind] = &[
    exec::options::KIND,
    etcd::options::KIND,
    http_client::description::KIND,
    sql::options::POSTGRES,
    sql::options::MYSQL,
    consul::KIND,
    zookeeper::options::KIND,
    redis::options::KIND,
    s3::options::KIND,
    bundled::options::KIND,
];
