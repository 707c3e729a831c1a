//! Certificates for the servers of tests.

use super::needs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown};
use std::path::Path;
use std::process::Command;

/// Creates `server.pem` for 127.0.0.1 and `client.pem`, both signed by `ca.pem`, and `other.pem`,
/// which has signed nothing; each with its `.key`. They belong to the owner of the directory.
/// `false` if the program `openssl` is missing.
pub fn create(folder: &Path) -> bool {
    let Some(program) = needs::find("openssl") else { return false };
    let make = |name: &str, more: &[&str]| {
        let (key, certificate) = (format!("{name}.key"), format!("{name}.pem"));
        let made = Command::new(&program)
            .current_dir(folder)
            .args(["req", "-x509", "-nodes", "-days", "2"])
            // An RSA key takes about half a second to generate.
            .args(["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1"])
            // etcd's gateway refuses a client certificate with a common name.
            .args(["-subj", &format!("/O={name}"), "-keyout", &key, "-out", &certificate])
            .args(more)
            .output()
            .expect("openssl starts");
        assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
        for file in [key, certificate] {
            let file = folder.join(file);
            std::fs::set_permissions(&file, std::fs::Permissions::from_mode(0o600)).expect("our own file");
            let owner = std::fs::metadata(folder).expect("the folder").uid();
            chown(&file, Some(owner), None).expect("our own file");
        }
    };
    make("ca", &[]);
    make("other", &[]);
    make("server", &["-addext", "subjectAltName=IP:127.0.0.1", "-CA", "ca.pem", "-CAkey", "ca.key"]);
    make("client", &["-CA", "ca.pem", "-CAkey", "ca.key"]);
    true
}
