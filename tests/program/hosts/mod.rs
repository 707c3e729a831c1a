//! Tests of SSH hosts. Each test creates five hosts: namespaces with a network, processes, a host name, an
//! `/etc` and an `sshd` of their own.
//!
//! The namespaces end with the test, so the machine's network is not touched and nothing is left. The tests
//! need root and OpenSSH's server; without them they are skipped, with the reason.

mod bastion;
mod command_faults;
mod consul;
mod instances;
mod known;
mod network;
mod restarts;
mod roles;
mod setups;
mod shrink;
mod testbed;
mod transport;
mod trials;
mod units;
mod zookeeper;

/// Declares tests that get five hosts of their own: `name => function;`.
macro_rules! on_hosts {
    ($($(#[$attribute:meta])* $name:ident => $test:path;)*) => {
        $(#[test] $(#[$attribute])* fn $name() {
            $crate::hosts::roles::on_hosts(concat!(module_path!(), "::", stringify!($name)), $test);
        })*
    };
}
use on_hosts;
