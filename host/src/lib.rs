//! Runs processes and injects faults on Linux, locally, in containers or on hosts reached over SSH.
//!
//! **This crate is internal to Elenchus and has no stable API.** Any item may change in any
//! version; depend on `elenchus` instead.
//!
//! It knows nothing of campaigns, plans, cluster descriptions or workloads: callers pass plain
//! settings. It is the only crate of the workspace that contains `unsafe` code.
//!
//! | module | contents |
//! |---|---|
//! | [`machines`] | the interface for starting nodes and injecting faults, wherever they run |
//! | [`local`] | process trees, namespaces, packet filters, FUSE disks, cgroups and vDSO clocks |
//! | [`agent`] | the process that does the same on another host, and its client |
//! | [`ssh`] | connects to hosts, installs the agent and cleans up |
//! | [`docker`] | the containers of a Docker engine |
//! | [`kubernetes`] | the pods of a Kubernetes namespace |
//! | [`sidecar`] | the process that injects faults into any container or pod, and its client |
//! | [`redirect`] | leads a client program's connections to other addresses, and guards those of an application |
//! | [`peers`] | which user has opened a connection |
//! | [`sharing`] | finds out whether two trials would use the same files |
//! | [`bounded`] | runs a program with a time limit |
//! | [`process_group`] | runs a program outside a trial, and ends all its processes |
//! | `keeper` | does the same for a program that uses the terminal |
//! | [`signals`] | Ctrl-C, SIGTERM and SIGHUP |
//! | [`platform`] | whether this is Linux |
//! | [`scratch`] | temporary directories that do not outlive a `kill -9` |
//! | [`tree`] | copies a directory exactly |
//! | [`memory`] | returns freed memory to the system |
//! | [`logs`], [`shell`], [`directory`], [`lock`] | collected node logs; shell quoting; recursive removal; file locks |

#![allow(unsafe_code, reason = "fork, ptrace, signal handlers and raw system calls")]
#![cfg_attr(not(target_os = "linux"), allow(dead_code, reason = "shared types whose other side needs Linux"))]

pub mod agent;
pub mod bounded;
#[cfg(target_os = "linux")]
mod caller;
#[cfg(target_os = "linux")]
mod descriptors;
pub mod directory;
pub mod docker;
#[cfg(target_os = "linux")]
pub mod keeper;
pub mod kubernetes;
pub mod local;
pub mod lock;
pub mod logs;
pub mod machines;
pub mod memory;
pub mod peers;
pub mod platform;
pub mod process_group;
pub mod redirect;
pub mod scratch;
#[cfg(target_os = "linux")]
mod seccomp;
pub mod sharing;
pub mod shell;
pub mod sidecar;
pub mod signals;
pub mod ssh;
pub mod tree;

#[cfg(test)]
#[path = "../../tests/common/needs.rs"]
mod needs;
