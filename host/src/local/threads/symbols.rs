//! The functions of an executable at which a thread may be held.

use super::{go, lock};
use object::read::elf::ElfFile64;
use object::{Architecture, Endianness, Object, ObjectSection, ObjectSymbol, ReadCache, SymbolKind};
use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::sync::{Arc, Mutex};

pub(super) type Elf<'f> = ElfFile64<'f, Endianness, &'f ReadCache<File>>;

/// The prefixes of the standard libraries of Rust and C++, and of compilers' runtimes.
const STANDARD: [&str; 7] = ["std::", "core::", "alloc::", "hashbrown::", "_ZNSt", "_ZNKSt", "__"];

pub(super) struct Function {
    /// Relative to the entry point, and wrapping.
    pub offset: u64,
    pub first_byte: u8,
    pub name: Arc<str>,
    pub is_standard: bool,
}

#[derive(Default)]
pub(super) struct Program {
    pub is_go: bool,
    /// In the order of their addresses.
    pub functions: Vec<Function>,
}

/// The programs that were read, by device, inode and time of change.
#[derive(Default)]
pub(super) struct Cache(Mutex<BTreeMap<FileId, Arc<Program>>>);

type FileId = (u64, u64, i64, i64);

impl Cache {
    /// The program of a process, which has this memory and this entry point.
    pub fn program(&self, pid: i32, memory: &File, entry_point: u64) -> Option<Arc<Program>> {
        let file = File::open(format!("/proc/{pid}/exe")).ok()?;
        let data = file.metadata().ok()?;
        let id = (data.dev(), data.ino(), data.ctime(), data.ctime_nsec());
        let mut known = lock(&self.0);
        if let Some(program) = known.get(&id) {
            return Some(program.clone());
        }
        let program = Arc::new(Program::read(file, memory, entry_point)?);
        known.insert(id, program.clone());
        Some(program)
    }
}

impl Program {
    fn read(file: File, memory: &File, entry_point: u64) -> Option<Program> {
        let file = ReadCache::new(file);
        let elf = Elf::parse(&file).ok().filter(|elf| elf.architecture() == Architecture::X86_64)?;
        let is_go = elf.section_by_name(".go.buildinfo").is_some();
        let names = match is_go && elf.symbols().next().is_none() {
            true => go::functions(&elf, memory, entry_point.wrapping_sub(elf.entry()))?,
            false => from_symbols(&elf),
        };
        let text = elf.section_by_name(".text")?;
        let code = text.data().ok()?;
        let function = |(address, name): (u64, String)| {
            let is_standard = match is_go {
                true => go::is_standard(&name),
                false => STANDARD.iter().any(|prefix| name.trim_start_matches('<').starts_with(prefix)),
            };
            let first_byte = *code.get(address.checked_sub(text.address())? as usize)?;
            Some(Function {
                offset: address.wrapping_sub(elf.entry()),
                first_byte,
                name: name.into(),
                is_standard,
            })
        };
        let allowed = names.into_iter().filter(|(_, name)| !is_go || go::may_trap(name));
        Some(Program { is_go, functions: allowed.filter_map(function).collect() })
    }
}

/// A stripped server that loads plugins still exports its functions.
fn from_symbols(elf: &Elf<'_>) -> BTreeMap<u64, String> {
    let symbols = elf.symbols().chain(elf.dynamic_symbols());
    let functions = symbols.filter(|symbol| symbol.kind() == SymbolKind::Text && symbol.size() > 0);
    functions
        .filter_map(|symbol| {
            Some((symbol.address(), format!("{:#}", rustc_demangle::demangle(symbol.name().ok()?))))
        })
        .collect()
}
