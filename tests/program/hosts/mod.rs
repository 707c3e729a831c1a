//! Tests of SSH hosts. Each test creates up to five hosts: namespaces with a network, processes, a host name, an
//! `/etc` and an `sshd` of their own.
//!
//! The namespaces end with the test, so the machine's network is not touched and nothing is left. The tests
//! need root and OpenSSH's server; without them they are skipped, with the reason.

mod bastion;
mod command_faults;
mod consul;
mod containment;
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

/// Declares tests that get their own hosts: `name => function;` gets five, and `name => function, hosts = 2;` gets n1
/// and n2.
macro_rules! on_hosts {
    ($($(#[$attribute:meta])* $name:ident => $test:path $(, hosts = $count:literal)?;)*) => {
        $(#[test] $(#[$attribute])* fn $name() {
            let count = [$($count,)? $crate::hosts::testbed::HOSTS][0];
            $crate::hosts::roles::on_hosts(concat!(module_path!(), "::", stringify!($name)), count, $test);
        })*
    };
}
use on_hosts;
