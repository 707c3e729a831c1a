//! The image of `examples/image`, which contains the program itself, and the recipes of `docs/guides/in-a-container.md`.

use super::Images;
use crate::common::kubernetes::succeed;
use crate::common::live::turn;
use crate::common::{Store, expect_code, is_here, text};
use crate::fleet::with_program;
use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::process::{Command, Output};

const BUILD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/image/build.sh");
const SOCKET: &str = "/var/run/docker.sock";
/// A user that neither the image nor this machine knows.
const USER: u32 = 43_210;

/// The image with etcd, and a directory of that user.
struct OwnImage {
    name: String,
    work: Store,
}

impl OwnImage {
    fn build() -> OwnImage {
        let work = Store::new("own-image");
        let name = format!("elenchus-test-own-image:{}", std::process::id());
        succeed(with_program(Command::new(BUILD), &work).args(["--local", &name, "etcd"]));
        chown(&work.0, Some(USER), Some(USER)).unwrap();
        OwnImage { name, work }
    }

    /// `docker run`, with these flags before the image and these arguments after it.
    fn run(&self, flags: &str, arguments: &[&str]) -> Output {
        let mut command = Command::new("docker");
        command.args([
            "run",
            "--rm",
            "--workdir=/work",
            &format!("--volume={}:/work", self.work.0.display()),
        ]);
        command
            .args(flags.split_whitespace())
            .arg(&self.name)
            .args(arguments)
            .output()
            .expect("docker starts")
    }

    /// Runs a short trial of etcd, and expects this exit code and these words.
    #[track_caller]
    fn expect(&self, flags: &str, options: &str, code: i32, words: &str) {
        let command = format!("test --system etcd --time-limit 12s --rate 100 {options}");
        let output = self.run(flags, &Vec::from_iter(command.split_whitespace()));
        let said = text(&output.stdout) + &text(&output.stderr);
        assert!(output.status.code() == Some(code) && said.contains(words), "{said}");
    }

    #[track_caller]
    fn expect_users_report(&self, store: &str) {
        assert_eq!(
            fs::metadata(self.work.0.join(store).join("latest/report/index.html")).unwrap().uid(),
            USER
        );
    }
}

impl Drop for OwnImage {
    fn drop(&mut self) {
        let _ = Command::new("docker").args(["rmi", &self.name]).output();
    }
}

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_the_image_runs_trials_and_its_errors_name_the_missing_flags() {
    let (Some(_images), _turn) = (Images::make(), turn()) else { return };
    if !is_here("busybox") {
        return;
    }
    let image = OwnImage::build();
    let script = "etcd --version && tar -czf /tmp/etc.tgz /etc && elenchus --version";
    expect_code(&image.run("--network=none --user=65534", &["sh", "-c", script]), 0);
    expect_code(&image.run("--network=none", &["elenchus", "--version"]), 0);
    expect_code(&image.run("--network=none", &["tset"]), 254);

    let as_user = format!("--user={USER}:{USER}");
    image.expect(&as_user, "--store none", 255, "to `docker run`");
    let local = format!("{as_user} --security-opt seccomp=unconfined --security-opt systempaths=unconfined");
    image.expect(&local, "--nemesis power", 254, "--device /dev/fuse");
    image.expect(&local, "--nemesis partition,threads --store local", 0, "Valid");
    image.expect_users_report("local");
    let as_root = "--cap-add NET_ADMIN --cap-add SYS_ADMIN --cap-add SYS_PTRACE --device /dev/fuse";
    image.expect(as_root, "--nemesis power --store /tmp/root", 0, "Valid");

    let own = format!("--image {} --nemesis partition --store socket", image.name);
    image.expect(&as_user, &own, 254, "-v /var/run/docker.sock:");
    let with_socket = format!("{as_user} -v {SOCKET}:{SOCKET}");
    image.expect(&with_socket, &own, 254, "--group-add");
    let with_group = format!("{with_socket} --group-add {}", fs::metadata(SOCKET).unwrap().gid());
    image.expect(&with_group, &own, 255, "--network host");
    image.expect(&format!("{with_group} --network host"), &own, 0, "Valid");
    image.expect_users_report("socket");
}
