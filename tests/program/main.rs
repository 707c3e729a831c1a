//! End-to-end tests of the program: its commands, live and simulated trials, recorded histories.
//!
//! They are one test binary, since Cargo runs binaries one after the other: tests that wait for a cluster
//! leave the processor to tests that compute. They run in alphabetical order, so that simulations fill the
//! processors at the end.

mod action;
mod application;
mod audit;
mod brokers;
mod builds;
mod bundle;
mod campaign;
mod campaign_keys;
mod causes;
mod check;
#[cfg(target_os = "linux")]
mod ci;
mod cli;
mod client_check;
mod client_libraries;
mod clients;
mod cluster;
mod command_faults;
#[path = "../common/mod.rs"]
mod common;
#[cfg(target_os = "linux")]
mod compose;
mod connections;
mod coordination;
mod custom;
mod databases;
mod dependencies;
mod described;
mod docs;
mod exercised;
mod external;
#[cfg(target_os = "linux")]
mod fleet;
mod gallery;
#[cfg(target_os = "linux")]
mod hosts;
mod hunt;
mod install;
#[cfg(target_os = "linux")]
mod kubernetes;
mod library;
mod live;
mod live_checks;
mod log_patterns;
mod logging;
mod long_trials;
mod maelstrom;
mod names;
mod old_keys;
mod operations;
mod output;
mod own_files;
mod portable;
mod power;
mod private_tmp;
mod progress;
mod protocols;
mod recovery;
mod released;
mod repro;
mod resume;
mod roles;
mod runs;
mod scenarios;
mod secrets;
mod shrink_live;
mod sim;
mod sql;
mod startup;
mod stop;
mod strict_disk;
mod systems;
mod test_programs;
