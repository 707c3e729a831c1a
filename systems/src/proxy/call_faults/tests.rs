use super::*;
use crate::proxy::{CallLog, Caller, ConnectionProxy, Entrance, TestEvents};
use elenchus_core::random::Seed;
use std::net::SocketAddrV4;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const GET: &str = "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n";
const INCR: &str = "*2\r\n$4\r\nINCR\r\n$1\r\n1\r\n";
/// It has the same name.
const OTHER_INCR: &str = "*2\r\n$4\r\nINCR\r\n$1\r\n2\r\n";

/// A proxy in front of one server, which the test plays itself.
struct Setup {
    _proxy: ConnectionProxy,
    server: TcpListener,
    address: SocketAddrV4,
    faults: CallFaults,
}

impl Setup {
    async fn new(faults: &[(Action, &str, u64)]) -> Setup {
        let fault = |&(action, call, nth): &(Action, &str, u64)| CallFault {
            nth,
            ..CallFault::at(action, "w", call)
        };
        let (faults, _) = CallFaults::new(faults.iter().map(fault).collect());
        let node = NodeId::new("n1");
        let caller = Caller {
            name: "w".into(),
            node: node.clone(),
            server: Arc::default(),
            log: CallLog::default(),
            faults: faults.clone(),
            events: TestEvents::default(),
        };
        let proxy = ConnectionProxy::start(Seed(1)).unwrap();
        let server = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let entrance = Entrance { caller: Some(caller), ..Entrance::LOOPBACK };
        let route = proxy.forward(&node, &server.local_addr().unwrap().to_string(), entrance, None).unwrap();
        Setup { _proxy: proxy, server, address: route.address(), faults }
    }

    /// The client's and the server's end of a new connection.
    async fn connect(&self) -> (TcpStream, TcpStream) {
        (TcpStream::connect(self.address).await.unwrap(), self.server.accept().await.unwrap().0)
    }

    /// Makes one call on a new connection. Returns what the client gets, and whether that ends with a reset.
    async fn call(&self, request: &[u8], reply: &[u8]) -> (Vec<u8>, bool) {
        let (mut client, mut server) = self.connect().await;
        pass(&mut client, &mut server, request).await;
        server.write_all(reply).await.unwrap();
        drop(server);
        rest(&mut client).await
    }
}

async fn pass(from: &mut TcpStream, to: &mut TcpStream, bytes: &[u8]) {
    from.write_all(bytes).await.unwrap();
    let mut received = vec![0; bytes.len()];
    to.read_exact(&mut received).await.unwrap();
    assert_eq!(received, bytes);
}

async fn rest(stream: &mut TcpStream) -> (Vec<u8>, bool) {
    let mut bytes = Vec::new();
    let end = stream.read_to_end(&mut bytes).await;
    (bytes, end.is_err())
}

#[tokio::test]
async fn a_pipeline_is_cut_between_its_messages() {
    let setup = Setup::new(&[(Action::LoseRequest, "GET k", 2), (Action::LoseReply, "INCR #", 1)]).await;
    let (mut client, mut server) = setup.connect().await;
    client.write_all([GET, INCR, GET, INCR].concat().as_bytes()).await.unwrap();
    assert_eq!(rest(&mut server).await, ([GET, INCR].concat().into(), false));
    assert_eq!(rest(&mut client).await, (Vec::new(), false));
    let pipeline = [GET, INCR, GET].concat();
    assert_eq!(setup.call(pipeline.as_bytes(), b":1\r\n:2\r\n:3\r\n").await, (b":1\r\n".into(), false));
    assert_eq!(
        setup.call(pipeline.as_bytes(), b":1\r\n:2\r\n:3\r\n").await.0.len(),
        12,
        "each fault hits once"
    );
}

#[tokio::test]
async fn a_write_is_repeated_only_if_its_bytes_are_the_same_and_it_succeeds() {
    for (again, reply, is_repeated) in
        [(INCR, ":2\r\n", true), (OTHER_INCR, ":1\r\n", false), (INCR, "-ERR\r\n", false)]
    {
        let setup = Setup::new(&[(Action::Reset, "INCR #", 1)]).await;
        assert_eq!(setup.call(INCR.as_bytes(), b":1\r\n").await, (Vec::new(), true));
        setup.call(again.as_bytes(), reply.as_bytes()).await;
        assert_eq!(
            setup.faults.disarm().hits[0].repeated_write.is_some(),
            is_repeated,
            "{again:?} {reply:?}"
        );
    }
}

#[tokio::test]
async fn a_write_in_a_transaction_that_never_commits_is_not_repeated() {
    for (status, is_repeated) in [(b'I', true), (b'T', false)] {
        let setup = Setup::new(&[(Action::LoseReply, "INSERT x", 1)]).await;
        for _ in 0..2 {
            let (mut client, mut server) = setup.connect().await;
            pass(&mut client, &mut server, b"\0\0\0\x09\0\x03\0\0\0").await;
            pass(&mut server, &mut client, b"Z\0\0\0\x05I").await;
            pass(&mut client, &mut server, b"Q\0\0\0\x0dINSERT x\0").await;
            server.write_all(b"C\0\0\0\x0fINSERT 0 1\0").await.unwrap();
            server.write_all(&[b'Z', 0, 0, 0, 5, status]).await.unwrap();
            drop(server);
            rest(&mut client).await;
        }
        assert_eq!(setup.faults.disarm().hits[0].repeated_write.is_some(), is_repeated);
    }
}

#[tokio::test]
async fn an_error_that_postgres_sends_ahead_shares_the_fate_of_its_reply() {
    let error: &[u8] = b"E\0\0\0\x05\0";
    let ready: &[u8] = b"Z\0\0\0\x05I";
    for (call, end, delivered) in [
        ("INSERT x", ready, Vec::new()),
        ("another call", ready, [error, ready].concat()),
        // After a fatal error, the server just closes the connection.
        ("INSERT x", b"", error.to_vec()),
    ] {
        let setup = Setup::new(&[(Action::LoseReply, call, 1)]).await;
        let (mut client, mut server) = setup.connect().await;
        pass(&mut client, &mut server, b"\0\0\0\x09\0\x03\0\0\0").await;
        pass(&mut server, &mut client, ready).await;
        pass(&mut client, &mut server, b"Q\0\0\0\x0dINSERT x\0").await;
        server.write_all(error).await.unwrap();
        tokio::time::sleep(Duration::from_millis(50)).await;
        server.write_all(end).await.unwrap();
        drop(server);
        assert_eq!(rest(&mut client).await.0, delivered, "{call}");
    }
}

#[tokio::test]
async fn a_delayed_reply_comes_when_its_caller_has_sent_the_next_call() {
    let setup = Setup::new(&[(Action::DelayReply, "GET k", 1)]).await;
    let (mut client, mut server) = setup.connect().await;
    pass(&mut client, &mut server, GET.as_bytes()).await;
    server.write_all(b"+").await.unwrap();
    client.read_u8().await.unwrap();
    server.write_all(b"late\r\n").await.unwrap();
    while setup.faults.strikes().is_empty() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    assert!(tokio::time::timeout(Duration::from_millis(200), client.read_u8()).await.is_err());
    pass(&mut client, &mut server, INCR.as_bytes()).await;
    assert_eq!(client.read_u8().await.unwrap(), b'l');
    assert_eq!(setup.faults.disarm().hits[0].overtaken_by.as_deref(), Some("INCR #"));
}

#[tokio::test]
async fn a_delayed_read_opens_a_race_but_a_delayed_pop_does_not() {
    let pop = "*2\r\n$4\r\nLPOP\r\n$1\r\nk\r\n";
    for (call, request, raced) in [("GET k", GET, Some("INCR #")), ("LPOP k", pop, None)] {
        let setup = Setup::new(&[(Action::DelayReply, call, 1)]).await;
        let (mut client, mut server) = setup.connect().await;
        pass(&mut client, &mut server, request.as_bytes()).await;
        server.write_all(b"+a\r\n").await.unwrap();
        while setup.faults.strikes().is_empty() {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        setup.call(INCR.as_bytes(), b":1\r\n").await;
        setup.faults.strikes()[0].end();
        client.read_exact(&mut [0; 4]).await.unwrap();
        pass(&mut client, &mut server, INCR.as_bytes()).await;
        pass(&mut server, &mut client, b":2\r\n").await;
        assert_eq!(setup.faults.disarm().hits[0].raced_write.as_deref(), raced, "{call}");
    }
}

#[tokio::test]
async fn a_silence_lasts_until_its_caller_gives_up() {
    let setup = Setup::new(&[(Action::Silence, "GET k", 1)]).await;
    let (mut client, mut server) = setup.connect().await;
    pass(&mut client, &mut server, GET.as_bytes()).await;
    server.write_all(b":1\r\n").await.unwrap();
    while setup.faults.strikes().is_empty() {
        tokio::time::sleep(Duration::from_millis(1)).await;
    }
    client.write_all(GET.as_bytes()).await.unwrap();
    assert!(tokio::time::timeout(Duration::from_millis(50), client.read_u8()).await.is_err());
    drop(client);
    assert_eq!(rest(&mut server).await.0, b"");
    assert!(setup.faults.disarm().hits[0].has_given_up);
}

#[tokio::test]
async fn a_request_for_the_text_of_a_script_is_not_its_reply() {
    const EVALSHA: &[u8] = b"*3\r\n$7\r\nEVALSHA\r\n$6\r\nabcdef\r\n$1\r\n0\r\n";
    const NOSCRIPT: &[u8] = b"-NOSCRIPT No matching script.\r\n";
    let setup = Setup::new(&[(Action::LoseReply, "EVAL abcdef", 1)]).await;
    assert_eq!(setup.call(EVALSHA, NOSCRIPT).await.0, NOSCRIPT);
    assert_eq!(setup.call(EVALSHA, b":1\r\n").await.0, b"");
}

#[tokio::test]
async fn a_connection_stays_read_only_until_its_fault_ends() {
    const PING: &[u8] = b"*1\r\n$4\r\nPING\r\n";
    let setup = Setup::new(&[(Action::ReadOnly, "INCR #", 1), (Action::LoseReply, "GET k", 1)]).await;
    let (mut client, mut server) = setup.connect().await;
    client.write_all([INCR, INCR].concat().as_bytes()).await.unwrap();
    let mut stand_ins = PING.repeat(2);
    server.read_exact(&mut stand_ins).await.unwrap();
    assert_eq!(stand_ins, PING.repeat(2));
    assert_eq!(setup.call(INCR.as_bytes(), b":1\r\n").await.0, b":1\r\n", "a new connection can write");

    setup.faults.strikes()[0].end();
    pass(&mut client, &mut server, [INCR, GET].concat().as_bytes()).await;
    server.write_all(b"+PONG\r\n+PONG\r\n:2\r\n:2\r\n").await.unwrap();
    let errors = "-READONLY You can't write against a read only replica.\r\n".repeat(2);
    assert_eq!(rest(&mut client).await.0, [&errors, ":2\r\n"].concat().as_bytes());
}
