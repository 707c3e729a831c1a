//! Selects the packets that a fault affects, by sender and by chance, with a program that the kernel runs on
//! each packet.
//!
//! The random choice is made here and not by `netem`, which affects every packet that it gets: so the number
//! of packets that the program selected is the number of packets affected. The program is written in classic
//! BPF, which every kernel with `cls_bpf` accepts, and which needs no privilege but that over the network
//! namespace.

use super::wire::{ICMP, TCP, UDP};
use elenchus_core::fault::PacketFault;
use std::net::Ipv4Addr;

const LOAD_WORD: u16 = 0x20;
const LOAD_HALF: u16 = 0x28;
const LOAD_BYTE: u16 = 0x30;
const JUMP: u16 = 0x05;
const EQUALS: u16 = 0x15;
const AT_LEAST: u16 = 0x35;
const ANY_BIT: u16 = 0x45;
const RETURN: u16 = 0x06;
/// The base of offsets from the IP header (`SKF_NET_OFF`).
const PACKET: u32 = 0xfff0_0000;
/// The offset that loads a random word (`SKF_AD_RANDOM`).
const RANDOM: u32 = 0xffff_f000 + 56;

/// An instruction, in the order of `sock_filter`: code, instructions to skip if true and if false, operand.
type Instruction = (u16, u8, u8, u32);

/// The program that selects the affected packets of these senders.
pub(super) fn program(fault: PacketFault, sources: &[Ipv4Addr]) -> Vec<u8> {
    let mut instructions = match_senders(sources);
    let mut last = if matches!(fault, PacketFault::Corrupt { .. }) { match_checksummed() } else { vec![] };
    last.extend(match_share(fault));
    last.extend([(RETURN, 0, 0, 1), RETURN_ZERO]);
    let end = last.len() as u8 - 1;
    for (place, (_, if_true, if_false, _)) in last.iter_mut().enumerate() {
        for skip in [if_true, if_false].into_iter().filter(|skip| **skip == NO_MATCH) {
            *skip = end - place as u8 - 1;
        }
    }
    instructions.extend(last);
    instructions.iter().flat_map(bytes).collect()
}

/// The beginning of a program that selects no TCP packet to or from these ports. SSH sets no IP options, so the
/// ports are at fixed offsets.
pub(super) fn spare(ports: &[u16]) -> Vec<u8> {
    let of_port = |port: &u16| {
        [
            (LOAD_BYTE, 0, 0, PACKET + 9),
            (EQUALS, 0, 5, TCP.into()),
            (LOAD_HALF, 0, 0, PACKET + 20),
            (EQUALS, 2, 0, u32::from(*port)),
            (LOAD_HALF, 0, 0, PACKET + 22),
            (EQUALS, 0, 1, u32::from(*port)),
            RETURN_ZERO,
        ]
    };
    ports.iter().flat_map(of_port).flat_map(|instruction| bytes(&instruction)).collect()
}

/// A placeholder for a jump to the last instruction.
const NO_MATCH: u8 = 0xff;
const RETURN_ZERO: Instruction = (RETURN, 0, 0, 0);

fn bytes(&(code, if_true, if_false, number): &Instruction) -> [u8; 8] {
    let ([a, b], [c, d, e, f]) = (code.to_ne_bytes(), number.to_ne_bytes());
    [a, b, if_true, if_false, c, d, e, f]
}

/// Returns 0 for all other senders; for these the program continues after this part.
fn match_senders(sources: &[Ipv4Addr]) -> Vec<Instruction> {
    let mut instructions = vec![(LOAD_WORD, 0, 0, PACKET + 12)];
    for (place, source) in sources.iter().enumerate() {
        // A conditional jump skips at most 255 instructions.
        let rest = (sources.len() - place - 1) as u32 * 2 + 1;
        instructions.extend([(EQUALS, 0, 1, u32::from(*source)), (JUMP, 0, 0, rest)]);
    }
    instructions.push(RETURN_ZERO);
    instructions
}

/// Selects packets whose payload has a checksum, like `wire`: then a flipped bit is always detected.
fn match_checksummed() -> Vec<Instruction> {
    const NO_OPTIONS: u32 = 0x45;
    const FRAGMENT: u32 = 0x3fff;
    vec![
        (LOAD_BYTE, 0, 0, PACKET),
        (EQUALS, 0, NO_MATCH, NO_OPTIONS),
        (LOAD_HALF, 0, 0, PACKET + 6),
        (ANY_BIT, NO_MATCH, 0, FRAGMENT),
        (LOAD_BYTE, 0, 0, PACKET + 9),
        (EQUALS, 4, 0, TCP.into()),
        (EQUALS, 3, 0, ICMP.into()),
        (EQUALS, 0, NO_MATCH, UDP.into()),
        (LOAD_HALF, 0, 0, PACKET + 26),
        (EQUALS, NO_MATCH, 0, 0),
    ]
}

fn match_share(fault: PacketFault) -> Vec<Instruction> {
    let percent = match fault {
        PacketFault::Loss { percent }
        | PacketFault::Duplicate { percent }
        | PacketFault::Reorder { percent, .. }
        | PacketFault::Corrupt { percent } => percent,
        PacketFault::Delay { .. } | PacketFault::Rate { .. } => 100,
    };
    if percent >= 100 {
        return vec![];
    }
    let selected = (u64::from(percent) << 32) / 100;
    vec![(LOAD_WORD, 0, 0, RANDOM), (AT_LEAST, NO_MATCH, 0, selected as u32)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::local::packets::wire::tests::packet;

    /// What the kernel would return. `drawn` is the random word.
    fn selects(program: &[u8], packet: &[u8], drawn: u32) -> bool {
        let instructions: Vec<Instruction> = program
            .chunks(8)
            .map(|instruction| {
                let number = u32::from_ne_bytes(instruction[4..].try_into().unwrap());
                (u16::from_ne_bytes([instruction[0], instruction[1]]), instruction[2], instruction[3], number)
            })
            .collect();
        let load = |at: u32, length: usize| {
            let bytes = &packet[(at - PACKET) as usize..][..length];
            bytes.iter().fold(0, |word, byte| word << 8 | u32::from(*byte))
        };
        let (mut at, mut held) = (0, 0);
        loop {
            let (code, if_true, if_false, number) = instructions[at];
            at += 1;
            let skip = |is: bool| usize::from(if is { if_true } else { if_false });
            match code {
                LOAD_WORD if number == RANDOM => held = drawn,
                LOAD_WORD => held = load(number, 4),
                LOAD_HALF => held = load(number, 2),
                LOAD_BYTE => held = load(number, 1),
                JUMP => at += number as usize,
                EQUALS => at += skip(held == number),
                AT_LEAST => at += skip(held >= number),
                ANY_BIT => at += skip(held & number != 0),
                RETURN => return number != 0,
                other => panic!("{other:#x}"),
            }
        }
    }

    const PEER: Ipv4Addr = Ipv4Addr::new(10, 77, 0, 1);
    const DELAY: PacketFault = PacketFault::Delay { ms: 1, jitter_ms: 0 };

    #[test]
    fn only_packets_of_peers_are_selected() {
        let from_peer = packet(TCP, &[0; 20]);
        for others in [0, 1, 300] {
            let mut sources: Vec<Ipv4Addr> = (0..others).map(|n| Ipv4Addr::from(0xac10_0000 + n)).collect();
            assert!(!selects(&program(DELAY, &sources), &from_peer, 0), "{others}");
            sources.insert(others as usize / 2, PEER);
            assert!(selects(&program(DELAY, &sources), &from_peer, u32::MAX), "{others}");
        }
    }

    #[test]
    fn the_requested_share_is_selected() {
        let packet = packet(UDP, &[0; 8]);
        for percent in [0, 1, 30, 99, 100] {
            let program = program(PacketFault::Loss { percent }, &[PEER]);
            let draws = (0..10_000u32).map(|n| n * (u32::MAX / 10_000));
            let selected = draws.filter(|drawn| selects(&program, &packet, *drawn)).count();
            assert!(selected.abs_diff(usize::from(percent) * 100) <= 1, "{selected} at {percent} %");
        }
    }

    #[test]
    fn only_packets_with_a_checksum_are_corrupted() {
        let program = program(PacketFault::Corrupt { percent: 100 }, &[PEER]);
        let selected = |packet: &[u8]| selects(&program, packet, 0);
        assert!(selected(&packet(TCP, &[0; 20])));
        assert!(selected(&packet(ICMP, &[0; 8])));
        assert!(selected(&packet(UDP, &[0, 0, 0, 0, 0, 8, 0, 1])));
        assert!(!selected(&packet(UDP, &[0; 8])), "UDP without a checksum");
        assert!(!selected(&packet(47, &[0; 20])), "an unknown protocol");
        for (place, byte) in [(0, 0x46), (6, 0x20), (7, 1)] {
            let mut odd = packet(TCP, &[0; 24]);
            odd[place] = byte;
            assert!(!selected(&odd), "options, or a fragment");
        }
    }

    #[test]
    fn spared_tcp_ports_are_never_selected() {
        let program = [spare(&[22, 23]), program(DELAY, &[PEER])].concat();
        let selected = |protocol, from, to| selects(&program, &packet(protocol, &[0, from, 0, to]), 0);
        assert!(!selected(TCP, 22, 9) && !selected(TCP, 9, 23));
        assert!(selected(TCP, 9, 9) && selected(UDP, 22, 22));
    }
}
