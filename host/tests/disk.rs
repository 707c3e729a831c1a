//! Disk faults from outside: programs use a mounted disk that has faults or loses power.
//!
//! They need root (or a user namespace with a root user) and `/dev/fuse`, and are skipped with a message
//! without them; `fuse` in `ELENCHUS_REQUIRE` makes a skip a failure. Each test mounts in a mount namespace
//! of its own, which only its thread and the programs that it starts use.
#![cfg(target_os = "linux")]

#[path = "../../tests/common/needs.rs"]
mod needs;

use elenchus_core::fault::{DiskFault, FileDamage, Loss};
use elenchus_core::random::Seed;
use elenchus_host::local::disk::damage;
use elenchus_host::local::disk::{Disk, Lost, probe};
use needs::{is_here, skip};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// A directory with a disk mounted on it.
struct TestDisk {
    disk: Option<Disk>,
    point: PathBuf,
    /// Declared last, so that it is removed after the disk is unmounted.
    _parent: TempDir,
}

impl TestDisk {
    /// `None`: the mount is not possible here, or Python is missing, in which the programs are written.
    fn new() -> Option<TestDisk> {
        if !is_here("python3") {
            return None;
        }
        let private = || -> nix::Result<()> {
            unshare(CloneFlags::CLONE_NEWNS)?;
            mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)
        };
        let refused = match (probe(), private()) {
            (Err(why), _) => Some(why.to_string()),
            (_, Err(errno)) => Some(format!("no mount namespace: {errno}")),
            _ => None,
        };
        if let Some(why) = refused {
            skip("fuse", &why);
            return None;
        }
        Some(TestDisk::mount())
    }

    fn mount() -> TestDisk {
        let parent = tempfile::tempdir().expect("a temporary directory");
        let point = parent.path().join("data");
        std::fs::create_dir(&point).expect("our own directory");
        let disk = Disk::mount(&point, &point).expect("the probe said that it can be mounted");
        TestDisk { disk: Some(disk), point, _parent: parent }
    }

    fn disk(&self) -> &Disk {
        self.disk.as_ref().expect("it is mounted")
    }

    fn file(&self, name: &str) -> Vec<u8> {
        std::fs::read(self.point.join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
    }

    /// Runs a Python program on the disk. Returns its output.
    #[track_caller]
    fn python(&self, program: &str) -> String {
        let mut running = python(&self.point, program);
        let mut output = String::new();
        running.1.read_to_string(&mut output).expect("text");
        assert!(running.0.wait().expect("it ends").success(), "the program failed; its output: {output}");
        output.trim().to_owned()
    }

    /// Runs a program until it has nothing more to do, kills it, and cuts the power.
    #[track_caller]
    fn power_loss(&self, program: &str, loss: Loss) -> Lost {
        let mut running = python(
            &self.point,
            &format!("{program}\nprint('ready', flush=True)\nimport time\ntime.sleep(60)"),
        );
        let mut line = String::new();
        running.1.read_line(&mut line).expect("text");
        assert_eq!(line.trim(), "ready", "the program failed");
        running.0.kill().expect("it runs");
        running.0.wait().expect("it is gone");
        self.disk().power_off(loss).expect("the power goes")
    }
}

fn python(folder: &Path, program: &str) -> (Child, BufReader<ChildStdout>) {
    let mut command = Command::new("python3");
    command.args(["-c", &format!("import os, sys, mmap, errno\n{program}")]).current_dir(folder);
    let mut child =
        command.stdin(Stdio::null()).stdout(Stdio::piped()).spawn().expect("python3 is installed");
    let output = BufReader::new(child.stdout.take().expect("it was asked for"));
    (child, output)
}

#[test]
fn only_synced_data_survives_a_power_loss() {
    let Some(test_disk) = TestDisk::new() else { return };
    let lost = test_disk.power_loss(
        r"
def write(name, data, flags=0):
    fd = os.open(name, os.O_RDWR | os.O_CREAT | flags, 0o644)
    assert os.write(fd, data) == len(data)
    return fd
os.fsync(write('synced', b's' * 10))
write('never', b'n' * 100)
os.close(write('closed', b'c' * 100))
fd = write('appended', b'kept,'); os.fdatasync(fd); os.write(fd, b'lost')
write('each', b'd' * 10, os.O_DSYNC)
# Python has RWF_DSYNC only if it was built against a recent C library.
import ctypes
RWF_DSYNC = 2
data = ctypes.create_string_buffer(b'w' * 10)
vector = (ctypes.c_size_t * 2)(ctypes.addressof(data), 10)
assert ctypes.CDLL(None).pwritev2(write('one', b''), vector, 1, ctypes.c_long(0), RWF_DSYNC) == 10
fd = write('overwritten', b'old old old'); os.fsync(fd); os.pwrite(fd, b'NEW', 4)
os.fsync(write('config', b'old')); os.close(write('config.new', b'new')); os.rename('config.new', 'config')
os.rename('never', 'never renamed')
fd = write('reserved', b''); os.posix_fallocate(fd, 0, 5000); os.pwrite(fd, b'gone', 100)
fd = write('cut', b'0123456789'); os.fsync(fd); os.ftruncate(fd, 4); os.lseek(fd, 0, 2); os.write(fd, b'lost')
os.fsync(write('replaced', b'old')); open('replaced', 'w').write('new')
os.mkdir('folder'); os.symlink('synced', 'link'); os.link('synced', 'other name')
",
        Loss::Unsynced,
    );
    assert_eq!(test_disk.file("synced"), [b's'; 10]);
    assert_eq!(test_disk.file("never renamed"), b"");
    assert_eq!(test_disk.file("closed"), b"");
    assert_eq!(test_disk.file("appended"), b"kept,");
    assert_eq!(test_disk.file("each"), [b'd'; 10]);
    assert_eq!(test_disk.file("one"), [b'w'; 10]);
    assert_eq!(test_disk.file("overwritten"), b"old old old");
    assert_eq!(test_disk.file("config"), b"new");
    assert_eq!(test_disk.file("reserved"), [0; 5000]);
    assert_eq!(test_disk.file("cut"), b"0123");
    assert_eq!(test_disk.file("replaced"), b"new");
    assert_eq!(test_disk.file("link"), test_disk.file("other name"));
    assert!(!test_disk.point.join("never").exists() && test_disk.point.join("folder").is_dir());
    assert_eq!(lost, Lost { bytes: 100 + 100 + 4 + 3 + 4 + 4, files: 6 });
    assert_eq!(test_disk.disk().power_off(Loss::Unsynced).expect("again"), Lost::default());
    // A later process reads the same.
    assert_eq!(test_disk.python("print(open('appended').read(), os.stat('appended').st_size)"), "kept, 5");
}

#[test]
fn mapped_pages_are_durable_once_they_are_synced() {
    let Some(test_disk) = TestDisk::new() else { return };
    test_disk.power_loss(
        r"
def mapped(name):
    fd = os.open(name, os.O_RDWR | os.O_CREAT, 0o644)
    os.ftruncate(fd, 16384); os.fsync(fd)
    return mmap.mmap(fd, 16384)
synced = mapped('synced'); synced[5000:5006] = b'synced'; synced.flush()
dirty = mapped('dirty'); dirty[5000:5005] = b'dirty'
assert open('dirty', 'rb').read()[5000:5005] == b'dirty'
",
        Loss::Unsynced,
    );
    assert_eq!(&test_disk.file("synced")[5000..5006], b"synced");
    assert_eq!(test_disk.file("dirty"), vec![0; 16384]);
    let read = "m = mmap.mmap(os.open('dirty', os.O_RDWR), 16384); print(m[5000:5005] == bytes(5))";
    assert_eq!(test_disk.python(read), "True", "the kernel kept a page of what was lost");
}

#[test]
fn lost_data_is_not_cached() {
    let Some(test_disk) = TestDisk::new() else { return };
    std::fs::write(test_disk.point.join("file"), b"first").expect("a file");
    std::fs::File::open(test_disk.point.join("file")).expect("it is there").sync_all().expect("synced");
    // A process that keeps the file open sees the change, too.
    let mut open = std::fs::File::open(test_disk.point.join("file")).expect("it is there");
    test_disk.power_loss("f = open('file', 'r+'); f.write('later and longer'); f.flush()", Loss::Unsynced);
    let mut content = String::new();
    open.read_to_string(&mut content).expect("text");
    assert_eq!(content, "first");
    assert_eq!(test_disk.file("file"), b"first");
    assert_eq!(std::fs::metadata(test_disk.point.join("file")).expect("it is there").len(), 5);
}

#[test]
fn a_torn_append_leaves_whole_pages() {
    let Some(test_disk) = TestDisk::new() else { return };
    let lost = test_disk.power_loss(
        "f = open('log', 'wb', buffering=0); f.write(b'a' * 512); os.fsync(f); f.write(b'b' * 12288)",
        Loss::Torn,
    );
    let log = test_disk.file("log");
    assert_eq!((log.len(), lost), (4096, Lost { bytes: 512 + 12_288 - 4096, files: 1 }));
    assert!(log[..512].iter().all(|b| *b == b'a') && log[512..].iter().all(|b| *b == b'b'));
}

#[test]
fn a_failing_disk_returns_errors_until_it_is_healed() {
    let Some(test_disk) = TestDisk::new() else { return };
    let attempt = r"
def attempt(act):
    try: act(); return 'ok'
    except OSError as e: return errno.errorcode[e.errno]
fd = os.open('file', os.O_RDWR | os.O_CREAT, 0o644)
print(attempt(lambda: os.write(fd, b'x')), attempt(lambda: os.fsync(fd)), attempt(lambda: os.fdatasync(fd)))
";
    assert_eq!(test_disk.disk().set_fault(Some(DiskFault::Failing)), 0);
    assert_eq!(test_disk.python(attempt), "EIO EIO EIO");
    assert_eq!(test_disk.disk().set_fault(None), 3);
    assert_eq!(test_disk.python(attempt), "ok ok ok");
    assert_eq!(test_disk.disk().set_fault(None), 0);
}

#[test]
fn a_full_disk_accepts_writes_within_a_file() {
    let Some(test_disk) = TestDisk::new() else { return };
    let attempt = r"
def attempt(act):
    try: act(); return 'ok'
    except OSError as e: return errno.errorcode[e.errno]
fd = os.open('file', os.O_RDWR | os.O_CREAT, 0o644)
over = attempt(lambda: os.pwrite(fd, b'inside', 10))
grow = attempt(lambda: os.pwrite(fd, b'beyond', 98))
room = attempt(lambda: os.posix_fallocate(fd, 0, 1000))
print(over, grow, room, attempt(lambda: os.fsync(fd)), os.statvfs('.').f_bavail > 0)
";
    std::fs::write(test_disk.point.join("file"), [0; 100]).expect("a file");
    test_disk.disk().set_fault(Some(DiskFault::Full));
    assert_eq!(test_disk.python(attempt), "ok ENOSPC ENOSPC ok False");
    assert_eq!(test_disk.disk().set_fault(None), 2);
    assert_eq!(test_disk.python(attempt), "ok ok ok ok True");
}

#[test]
fn a_slow_sync_does_not_delay_other_requests() {
    let Some(test_disk) = TestDisk::new() else { return };
    let sync = r"
import time
fd = os.open('file', os.O_RDWR | os.O_CREAT, 0o644); os.write(fd, b'x' * 10)
begun = time.monotonic(); os.fsync(fd); print(time.monotonic() - begun)
";
    let seconds = |output: &str| output.parse::<f64>().expect("a number");
    test_disk.disk().set_fault(Some(DiskFault::SlowSync { ms: 700 }));
    let took = seconds(&test_disk.python(sync));
    assert!((0.7..20.0).contains(&took), "{took}");

    // Other processes can read and write during slow syncs; healing the fault ends the syncs.
    test_disk.disk().set_fault(Some(DiskFault::SlowSync { ms: 60_000 }));
    let begun = Instant::now();
    let mut waiting: Vec<_> = (0..4).map(|_| python(&test_disk.point, sync)).collect();
    let asked = Instant::now();
    while test_disk.file("file").len() < 10 || asked.elapsed() < Duration::from_millis(300) {
        std::thread::sleep(Duration::from_millis(20));
    }
    std::fs::write(test_disk.point.join("other"), b"not kept waiting").expect("a file");
    // Programs that sync later find a disk without a fault.
    assert!(test_disk.disk().set_fault(None) <= 4);
    for (child, _) in &mut waiting {
        assert!(child.wait().expect("it ends").success());
    }
    assert!(begun.elapsed() < Duration::from_secs(50));
}

#[test]
fn a_synchronous_write_is_delayed_once() {
    let Some(test_disk) = TestDisk::new() else { return };
    test_disk.disk().set_fault(Some(DiskFault::SlowSync { ms: 3_000 }));
    let program = "import os, time\nfile = os.open('log', os.O_CREAT | os.O_WRONLY | os.O_DSYNC)\n\
                   began = time.monotonic()\nos.write(file, b'entry')\nprint(time.monotonic() - began)";
    let took: f64 = test_disk.python(program).parse().expect("a number");
    assert!((3.0..5.9).contains(&took), "{took} s");
}

#[test]
fn two_disks_have_independent_faults() {
    let Some(one) = TestDisk::new() else { return };
    let other = TestDisk::mount();
    other.disk().set_fault(Some(DiskFault::Failing));
    let lost = one.power_loss("f = open('f', 'w'); f.write('lost'); f.flush()", Loss::Unsynced);
    assert_eq!(lost, Lost { bytes: 4, files: 1 });
    assert!(std::fs::write(other.point.join("f"), b"x").is_err());
    other.disk().set_fault(None);
    let write = "f = open('f', 'w'); f.write('kept'); f.close()";
    other.python(write);
    one.power_loss("", Loss::Unsynced);
    assert_eq!(other.file("f"), b"kept");
}

#[test]
fn a_dropped_disk_leaves_its_files_and_no_mount() {
    let Some(mut test_disk) = TestDisk::new() else { return };
    test_disk.python("f = open('f', 'w'); f.write('written out'); f.close()");
    let mounts = || std::fs::read_to_string("/proc/thread-self/mountinfo").expect("/proc");
    let point = test_disk.point.to_str().expect("text").to_owned();
    assert!(mounts().contains(&point));
    // An open file does not keep the mount.
    let open = std::fs::File::open(test_disk.point.join("f")).expect("it is there");
    test_disk.disk = None;
    assert!(!mounts().contains(&point));
    assert_eq!(test_disk.file("f"), b"written out");
    drop(open);
}

#[test]
fn damage_to_files_survives_a_power_loss() {
    let Some(test_disk) = TestDisk::new() else { return };
    let copy = test_disk.point.with_extension("copy");
    test_disk.python("f = open('log', 'w'); f.write('x' * 1000); f.flush(); os.fsync(f)");
    damage::keep(&test_disk.point, &copy).expect("a copy");
    let damage = |harm| damage::damage(&test_disk.point, harm, None, &copy, Seed(1)).expect("damaged");
    assert!(damage(FileDamage::BitFlip).contains("log"));
    damage(FileDamage::Truncate);
    let lost = test_disk.disk().power_off(Loss::Unsynced).expect("the power goes");
    assert_eq!(lost, Lost::default());
    assert!(test_disk.file("log").len() < 1000);
    damage(FileDamage::Rollback);
    test_disk.disk().power_off(Loss::Unsynced).expect("the power goes");
    assert_eq!(test_disk.file("log"), [b'x'; 1000]);
}

#[test]
fn file_operations_of_databases_work() {
    let Some(test_disk) = TestDisk::new() else { return };
    let output = test_disk.python(
        r"
import fcntl, socket, sqlite3, stat
fd = os.open('lock', os.O_RDWR | os.O_CREAT, 0o600)
fcntl.flock(fd, fcntl.LOCK_EX)
other = os.open('lock', os.O_RDWR)
try: fcntl.flock(other, fcntl.LOCK_EX | fcntl.LOCK_NB); print('locked twice')
except BlockingIOError: pass
fcntl.lockf(fd, fcntl.LOCK_EX)
assert stat.S_IMODE(os.fstat(fd).st_mode) == 0o600
os.fchmod(fd, 0o640); assert stat.S_IMODE(os.stat('lock').st_mode) == 0o640
os.utime('lock', (1, 2)); assert os.stat('lock').st_mtime == 2

for i in range(1500): open(f'many-{i}', 'w').close()
assert sum(name.startswith('many-') for name in os.listdir('.')) == 1500
for i in range(1500): os.unlink(f'many-{i}')

os.makedirs('a/b/c'); os.rename('a/b', 'moved'); assert os.listdir('moved') == ['c']
try: os.rmdir('moved'); print('removed')
except OSError as e: assert e.errno == errno.ENOTEMPTY
os.symlink('nowhere', 'dangling'); assert os.readlink('dangling') == 'nowhere'
try: os.getxattr('lock', 'user.x'); print('attribute')
except OSError as e: assert e.errno == errno.ENOTSUP
socket.socket(socket.AF_UNIX).bind('socket'); os.mkfifo('pipe')
f = open('gone', 'w+'); f.write('still here'); os.unlink('gone'); f.seek(0); assert f.read() == 'still here'

direct = os.open('direct', os.O_RDWR | os.O_CREAT | os.O_DIRECT, 0o644)
page = mmap.mmap(-1, 4096); page[:] = b'd' * 4096
assert os.write(direct, page) == 4096
assert open('direct', 'rb').read() == b'd' * 4096
log = os.open('append', os.O_WRONLY | os.O_CREAT | os.O_APPEND)
for i in range(3): os.write(log, b'line\n')
assert open('append').read() == 'line\n' * 3
FALLOC_KEEP_AND_PUNCH = 3
import ctypes
libc = ctypes.CDLL(None, use_errno=True)
long = ctypes.c_long
if libc.fallocate(direct, FALLOC_KEEP_AND_PUNCH, long(0), long(2048)) == 0:
    assert open('direct', 'rb').read() == bytes(2048) + b'd' * 2048

db = sqlite3.connect('db'); db.execute('pragma journal_mode=wal'); db.execute('create table t (x)')
for i in range(10): db.execute('insert into t values (?)', (i,)); db.commit()
db.close()
assert sqlite3.connect('db').execute('select count(*) from t').fetchone() == (10,)
print('all of it')
",
    );
    assert_eq!(output, "all of it");
}

#[test]
fn transactions_committed_by_sqlite_survive() {
    let Some(test_disk) = TestDisk::new() else { return };
    for mode in ["delete", "wal", "truncate", "persist"] {
        for loss in [Loss::Unsynced, Loss::Torn] {
            let program = format!(
                "import sqlite3\ndb = sqlite3.connect('{mode}.db', isolation_level=None)\n\
                 db.execute('pragma journal_mode={mode}'); db.execute('pragma synchronous=full')\n\
                 db.execute('create table if not exists t (x)')\n\
                 for i in range(20): db.execute('insert into t values (?)', ('x' * 500,))\n\
                 db.execute('begin'); db.execute('insert into t values (1)')"
            );
            test_disk.power_loss(&program, loss);
        }
        let look = format!(
            "import sqlite3\ndb = sqlite3.connect('{mode}.db')\n\
             print(db.execute('select count(*) from t').fetchone()[0], \
             db.execute('pragma integrity_check').fetchone()[0])"
        );
        assert_eq!(test_disk.python(&look), "40 ok", "{mode}");
    }
}

#[test]
fn a_process_that_waits_for_a_slow_sync_can_be_killed_in_time() {
    let Some(test_disk) = TestDisk::new() else { return };
    test_disk.disk().set_fault(Some(DiskFault::SlowSync { ms: 1_500 }));
    let (mut child, mut output) = python(
        &test_disk.point,
        "f = open('f', 'w'); f.write('x'); f.flush(); print('syncing', flush=True); os.fsync(f); print('synced')",
    );
    let mut line = String::new();
    output.read_line(&mut line).expect("text");
    std::thread::sleep(Duration::from_millis(100));
    let begun = Instant::now();
    child.kill().expect("it runs");
    let status = child.wait().expect("it is gone");
    assert!(begun.elapsed() < Duration::from_secs(20) && !status.success());
    let mut rest = vec![];
    output.read_to_end(&mut rest).expect("bytes");
    assert_eq!(String::from_utf8_lossy(&rest), "");
}
