//! Breakpoints at the function entries of a process and of its forks.
//!
//! Each replaces one byte, which is atomic for running threads, and is removed when it fires. No thread is ever
//! single-stepped. A file in `/proc/PID/mem` stays with its address space, so no write reaches a later program.

use super::process;
use super::symbols::{Cache, Function};
use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

const INT3: u8 = 0xcc;
const PAGE_BYTES: u64 = 4096;

struct Site {
    address: u64,
    original: u8,
    name: Arc<str>,
}

/// Sites are known by their position.
#[derive(Default)]
pub(super) struct Breakpoints {
    pid: i32,
    sites: Vec<Site>,
    /// That of the process, and of each fork, which inherits the breakpoints.
    memories: BTreeMap<i32, File>,
}

impl Breakpoints {
    /// Finds the sites, and sets none. An error says why there are none.
    pub fn find(pid: i32, programs: &Cache, filter: Option<&str>) -> Result<Breakpoints, String> {
        let memory = open(pid).map_err(|error| format!("cannot open its memory: {error}"))?;
        let entry_point = process::entry_point(pid).ok_or("it was not running")?;
        let program = programs.program(pid, &memory, entry_point).unwrap_or_default();
        if program.functions.is_empty() {
            return Err("`functions` needs an x86-64 executable with symbols".into());
        }
        if !program.is_go {
            process::tolerates_breakpoints(pid)
                .map_err(|why| format!("its functions cannot be held: {why}"))?;
        }
        let is_wanted = |function: &&Function| {
            function.first_byte != INT3
                && filter.map_or(!function.is_standard, |text| function.name.contains(text))
        };
        let site = |function: &Function| Site {
            address: entry_point.wrapping_add(function.offset),
            original: function.first_byte,
            name: function.name.clone(),
        };
        let sites = Vec::from_iter(program.functions.iter().filter(is_wanted).map(site));
        if sites.is_empty() {
            return Err(format!("no function has `{}` in its name", filter.unwrap_or_default()));
        }
        Ok(Breakpoints { pid, sites, memories: BTreeMap::from([(pid, memory)]) })
    }

    pub fn name(&self, site: usize) -> &str {
        &self.sites[site].name
    }

    pub fn site_at(&self, address: u64) -> Option<usize> {
        self.sites.binary_search_by_key(&address, |site| site.address).ok()
    }

    pub fn add_fork(&mut self, pid: i32) {
        self.memories.extend(open(pid).map(|memory| (pid, memory)));
    }

    /// The process has exited, or runs another program. Its memory may live on in a child of vfork(2).
    pub fn forget_fork(&mut self, pid: i32) {
        if pid != self.pid {
            self.memories.remove(&pid);
        }
    }

    pub fn set(&self, site: usize) {
        self.patch(self.pid, &self.sites[site..=site], true);
    }

    pub fn set_all(&self) {
        self.patch(self.pid, &self.sites, true);
    }

    pub fn remove(&self, pid: i32, site: usize) {
        self.patch(pid, &self.sites[site..=site], false);
    }

    pub fn remove_all(&self) {
        self.memories.keys().for_each(|pid| self.patch(*pid, &self.sites, false));
    }

    /// Works page by page, since a server has tens of thousands of functions. It fails only if the memory is gone.
    fn patch(&self, pid: i32, sites: &[Site], is_set: bool) {
        let Some(memory) = self.memories.get(&pid) else { return };
        for page in sites.chunk_by(|one, next| one.address / PAGE_BYTES == next.address / PAGE_BYTES) {
            let start = page[0].address;
            let mut code = vec![0; (page[page.len() - 1].address - start) as usize + 1];
            if memory.read_exact_at(&mut code, start).is_err() {
                continue;
            }
            for site in page {
                let byte = &mut code[(site.address - start) as usize];
                if [site.original, INT3].contains(byte) {
                    *byte = if is_set { INT3 } else { site.original };
                }
            }
            let _ = memory.write_all_at(&code, start);
        }
    }
}

fn open(pid: i32) -> io::Result<File> {
    File::options().read(true).write(true).open(format!("/proc/{pid}/mem"))
}
