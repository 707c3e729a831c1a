//! The registers of a stopped thread, as far as a system call made in it needs them.

use nix::libc::user_regs_struct;

/// A thread's registers.
pub type Registers = user_regs_struct;

/// The address of the next instruction.
#[cfg(target_arch = "x86_64")]
pub fn instruction_pointer(registers: &Registers) -> u64 {
    registers.rip
}

/// The result of the last system call.
#[cfg(target_arch = "x86_64")]
pub fn result(registers: &Registers) -> i64 {
    registers.rax as i64
}

/// The registers with which the instruction at `at` makes this system call. If the thread was stopped in a
/// call, that call is not restarted now, but when the thread has its own registers back.
#[cfg(target_arch = "x86_64")]
pub fn for_system_call(registers: &Registers, at: u64, number: i64, arguments: [u64; 6]) -> Registers {
    let [rdi, rsi, rdx, r10, r8, r9] = arguments;
    Registers { rip: at, rax: number as u64, orig_rax: u64::MAX, rdi, rsi, rdx, r10, r8, r9, ..*registers }
}

/// The address of the next instruction.
#[cfg(target_arch = "aarch64")]
pub fn instruction_pointer(registers: &Registers) -> u64 {
    registers.pc
}

/// The result of the last system call.
#[cfg(target_arch = "aarch64")]
pub fn result(registers: &Registers) -> i64 {
    registers.regs[0] as i64
}

/// The registers with which the instruction at `at` makes this system call. On aarch64 the kernel has already
/// prepared the restart of an interrupted call when a thread stops, so that it restarts with the own
/// registers of the thread; a relative sleep then restarts in full.
#[cfg(target_arch = "aarch64")]
pub fn for_system_call(registers: &Registers, at: u64, number: i64, arguments: [u64; 6]) -> Registers {
    let mut for_system_call = *registers;
    for_system_call.regs[..6].copy_from_slice(&arguments);
    for_system_call.regs[8] = number as u64;
    for_system_call.pc = at;
    for_system_call
}
