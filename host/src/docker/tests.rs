//! Tests against a mock of the Docker Engine API. No engine runs.

use super::engine::LIMIT;
use super::{Container, Engine};
use elenchus_core::host::Host;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixListener;
use tokio::time::{sleep, timeout};

/// The paths that were requested.
type Requests = Arc<Mutex<Vec<String>>>;

/// How often an exec is inspected until it has a process.
const INSPECTIONS: usize = 4;

fn count(requests: &Requests, ending: &str) -> usize {
    requests.lock().unwrap().iter().filter(|path| path.ends_with(ending)).count()
}

async fn mock(directory: &Path) -> (Engine, Requests) {
    let socket = directory.join("socket");
    let listener = UnixListener::bind(&socket).unwrap();
    let requests = Requests::default();
    let seen = requests.clone();
    tokio::spawn(async move {
        let mut open = Vec::new();
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = [0; 4096];
            let length = stream.read(&mut request).await.unwrap();
            let request = String::from_utf8_lossy(&request[..length]);
            let path = request.split(' ').nth(1).unwrap_or_default();
            seen.lock().unwrap().push(path.into());
            let pid = u8::from(count(&seen, "/json") >= INSPECTIONS);
            let body = format!(r#"{{"ApiVersion": "1.44", "Id": "e", "Running": true, "Pid": {pid}}}"#);
            let answer = match path.rsplit('/').next() {
                Some("silence") => String::new(),
                Some("endless-error") => "HTTP/1.1 500 Error\r\n\r\n".into(),
                Some("start") => "HTTP/1.1 200 OK\r\n\r\n".into(),
                _ => format!("HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}", body.len()),
            };
            let _ = stream.write_all(answer.as_bytes()).await;
            open.push(stream);
        }
    });
    (Engine::connect(format!("unix://{}", socket.display())).await.unwrap(), requests)
}

#[tokio::test]
async fn a_pause_waits_for_a_starting_exec_even_if_its_probe_has_given_up() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, requests) = mock(directory.path()).await;
    let container = || Container { engine: engine.clone(), id: "c".into() };
    let is_starting = async {
        while count(&requests, "/start") == 0 {
            sleep(Duration::from_millis(1)).await;
        }
    };
    let probed = container();
    let command = ["true".to_owned()];
    tokio::select! {
        _ = probed.run(&command, Path::new("/"), LIMIT) => panic!("the exec never ends"),
        () = is_starting => {}
    }
    container().pause().await.unwrap();
    assert_eq!(count(&requests, "/json"), INSPECTIONS);
    assert!(requests.lock().unwrap().last().unwrap().ends_with("/pause"));
}

#[tokio::test]
async fn a_call_ends_if_the_engine_stalls() {
    let directory = tempfile::tempdir().unwrap();
    let (engine, _) = mock(directory.path()).await;
    for path in ["/silence", "/endless-error"] {
        let sent = timeout(3 * LIMIT, engine.send(hyper::Method::GET, path, Vec::new(), &[])).await;
        assert!(sent.expect(path).expect_err(path).message.contains("no answer"));
    }
}
