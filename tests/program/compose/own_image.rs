//! The image of `examples/image`, which contains the program itself.

use crate::common::kubernetes::succeed;
use crate::common::{Store, expect_code, is_here, skip};
use crate::fleet::with_program;
use std::process::Command;

const BUILD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/image/build.sh");

#[test]
#[ignore = "slow: the full suite runs it"]
fn full_only_the_image_is_built_from_local_files() {
    if !Command::new("docker").arg("info").output().is_ok_and(|output| output.status.success()) {
        return skip("docker", "there is no Docker engine");
    }
    if !is_here("busybox") || !is_here("etcd") {
        return;
    }
    let work = Store::new("own-image");
    let image = format!("elenchus-test-own-image:{}", std::process::id());
    succeed(with_program(Command::new(BUILD), &work).args(["--local", &image, "etcd"]));
    let script = "etcd --version && tar -czf /tmp/etc.tgz /etc && elenchus --version";
    let run = Command::new("docker")
        .args(["run", "--rm", "--network=none", "--user=65534", &image, "sh", "-c", script])
        .output();
    succeed(Command::new("docker").args(["rmi", &image]));
    expect_code(&run.expect("docker starts"), 0);
}
