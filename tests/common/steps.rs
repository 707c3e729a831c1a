//! Trials that follow events instead of the clock, so that a busy machine makes them longer but changes no verdict.

/// A step that waits for enough writes to have something to lose, and to pass.
pub const WRITES: &str = "{ wait = 'write', count = 20, timeout = '1m' }";

/// The flags of a trial that ends as soon as it has taken these steps of a scenario, separated by spaces.
pub fn flags(steps: &[&str]) -> String {
    let steps = steps.join(",").replace(' ', "");
    format!("--time-limit 3m --soft-time-limit 100ms --nemesis scenarios --set scenario.test.steps=[{steps}]")
}

/// The same for steps that only wait. A scenario needs a fault, so they get one that does nothing.
pub fn flags_without_faults(steps: &[&str]) -> String {
    let nothing = fault("nothing.nodes = 'n1'");
    flags(&[&[&*nothing], steps].concat()) + " --set fault.nothing.inject=['true']"
}

/// A step that injects a fault, and heals it once an operation has surely met it.
pub fn fault(table: &str) -> String {
    format!("{{ fault = {{ {table} }}, for = '1s' }}")
}

/// The words of [`flags`].
pub fn words(flags: &str) -> Vec<&str> {
    flags.split_whitespace().collect()
}
