//! The functions of a stripped Go program, from the table that its runtime keeps for stack traces.
//!
//! The layouts are `pcHeader`, `functab` and `moduledata` in Go's `runtime/symtab.go`, since Go 1.18.

use super::symbols::Elf;
use memchr::memmem;
use object::{Object, ObjectSection};
use std::collections::BTreeMap;
use std::ffi::CStr;
use std::fs::File;
use std::os::unix::fs::FileExt;

/// How the header begins on x86-64, in Go 1.18 and since Go 1.20.
const MAGIC: [&[u8]; 2] = [b"\xf0\xff\xff\xff\0\0\x01\x08", b"\xf1\xff\xff\xff\0\0\x01\x08"];
/// Where linkers put the table, and `moduledata`.
const TABLE_SECTIONS: [&str; 3] = [".gopclntab", ".data.rel.ro.gopclntab", ".data.rel.ro"];
const MODULE_SECTIONS: [&str; 2] = [".go.module", ".noptrdata"];

/// The positions of words in the header.
const COUNT: usize = 1;
const NAMES: usize = 4;
const ENTRIES: usize = 8;
/// The positions of words in `moduledata`.
const MAX_PC: usize = 21;
const TEXT: usize = 22;

/// The runtime blocks signals in places, and `crypto` may checksum its own code. The rest is generated.
const FORBIDDEN: [&str; 6] = ["runtime", "internal", "syscall", "crypto", "go:", "type:"];
const STANDARD: &str = "bufio bytes cmp compress container context encoding errors fmt hash io iter log maps math mime \
    net os path reflect regexp slices sort strconv strings sync text time unicode unique vendor weak";

/// The first element of a function's package path.
fn root(name: &str) -> &str {
    name.find(['.', '/', ':']).map_or("", |end| name[..=end].trim_end_matches(['.', '/']))
}

/// Functions in C and assembly have no package, or one that is forbidden.
pub(super) fn may_trap(name: &str) -> bool {
    let root = root(name);
    root.starts_with(char::is_alphanumeric) && !FORBIDDEN.contains(&root) && !name.ends_with(".abi0")
}

pub(super) fn is_standard(name: &str) -> bool {
    let root = root(name);
    STANDARD.split(' ').any(|package| package == root)
}

/// The names by their addresses in the file. The process has everything `shift` bytes higher.
pub(super) fn functions(elf: &Elf<'_>, memory: &File, shift: u64) -> Option<BTreeMap<u64, String>> {
    let (address, table) = TABLE_SECTIONS.iter().find_map(|name| {
        let section = elf.section_by_name(name)?;
        let data = section.data().ok()?;
        let start = MAGIC.iter().find_map(|magic| memmem::find(data, magic))?;
        Some((section.address() + start as u64, &data[start..]))
    })?;
    let count = u32::try_from(word(table, COUNT)?).ok()? as usize;
    let names = table.get(word(table, NAMES)? as usize..)?;
    let entries = table.get(word(table, ENTRIES)? as usize..)?;

    // Only the process knows where Go's code begins: C code may precede it, and the file may lack relocations.
    let module = module_data(elf, memory, shift, address)?;
    let text = word(&module, TEXT)?;
    if word(&module, MAX_PC)?.checked_sub(text)? != half_word(entries, 2 * count)? as u64 {
        return None;
    }

    let function = |index: usize| {
        let offset = half_word(entries, 2 * index)? as u64;
        let details = entries.get(half_word(entries, 2 * index + 1)?..)?;
        let name = CStr::from_bytes_until_nul(names.get(half_word(details, 1)?..)?).ok()?;
        Some((text.wrapping_sub(shift).checked_add(offset)?, name.to_string_lossy().into_owned()))
    };
    (0..count).map(function).collect()
}

/// It begins with a pointer to the table.
fn module_data(elf: &Elf<'_>, memory: &File, shift: u64, table: u64) -> Option<Vec<u8>> {
    MODULE_SECTIONS.iter().find_map(|name| {
        let section = elf.section_by_name(name)?;
        let mut data = section.data().ok()?.to_vec();
        memory.read_exact_at(&mut data, section.address().wrapping_add(shift)).ok()?;
        let start = memmem::find(&data, &table.wrapping_add(shift).to_le_bytes())?;
        Some(data.split_off(start))
    })
}

fn word(bytes: &[u8], index: usize) -> Option<u64> {
    bytes.as_chunks().0.get(index).copied().map(u64::from_le_bytes)
}

fn half_word(bytes: &[u8], index: usize) -> Option<usize> {
    bytes.as_chunks().0.get(index).map(|bytes| u32::from_le_bytes(*bytes) as usize)
}
