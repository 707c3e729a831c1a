//! Traffic between test nodes that shows the effect of packet faults: numbered datagrams, and streams.
//!
//! `send ADDRESS COUNT PAUSE_US` (numbered datagrams), `received` (the numbers that were received since the
//! last call), `echo ADDRESS COUNT` (round trips over one connection; answers the shortest and the longest in
//! microseconds), `push ADDRESS KIB` (a stream that its receiver compares byte by byte; answers its duration
//! in milliseconds), `pushed` (how many streams were received intact, and how many were not).

use nix::sys::socket::{setsockopt, sockopt};
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream, UdpSocket};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant};

static RECEIVED: Mutex<Vec<String>> = Mutex::new(vec![]);
static INTACT: AtomicUsize = AtomicUsize::new(0);
static BROKEN: AtomicUsize = AtomicUsize::new(0);
/// Long: it only limits how long a failing test hangs.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Receives datagrams from now on.
pub fn receive_datagrams(address: SocketAddr) {
    // With a proxy this port is reserved; packets cannot be tested there.
    let Ok(socket) = UdpSocket::bind(address) else { return };
    // The default buffer holds 166 datagrams: a receiver that waits 40 ms for a core would lose some.
    setsockopt(&socket, sockopt::RcvBuf, &(4 << 20)).expect("a socket");
    thread::spawn(move || {
        let mut buffer = [0; 2000];
        while let Ok(length) = socket.recv(&mut buffer) {
            let number = u32::from_be_bytes(buffer[..4].try_into().expect("four bytes"));
            let is_intact = buffer[4..length].iter().all(|byte| *byte == number as u8);
            let number = if is_intact { number.to_string() } else { "corrupted".into() };
            RECEIVED.lock().unwrap().push(number);
        }
    });
}

/// Carries out a command, if it is one of this module.
pub fn carry_out(words: &[&str]) -> Option<String> {
    let answer = match words[..] {
        ["send", address, count, pause] => send(address, number(count), Duration::from_micros(number(pause))),
        ["received"] => Ok(std::mem::take(&mut *RECEIVED.lock().unwrap()).join(",")),
        ["echo", address, count] => echo(address, number(count)),
        ["push", address, kib] => push(address, number(kib)),
        ["pushed"] => Ok(format!("{} {}", INTACT.load(SeqCst), BROKEN.load(SeqCst))),
        _ => return None,
    };
    Some(answer.unwrap_or_else(|error| format!("cut: {error}")))
}

fn number(word: &str) -> u64 {
    word.parse().expect("a number")
}

fn send(address: &str, count: u64, pause: Duration) -> io::Result<String> {
    let socket = UdpSocket::bind("0.0.0.0:0")?;
    for number in 0..count as u32 {
        let mut datagram = number.to_be_bytes().to_vec();
        datagram.resize(200, number as u8);
        socket.send_to(&datagram, address)?;
        thread::sleep(pause);
    }
    Ok("sent".into())
}

fn connect(address: &str) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&address.parse().expect("an address"), TIMEOUT)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

fn echo(address: &str, count: u64) -> io::Result<String> {
    let mut stream = connect(address)?;
    let mut times = vec![];
    for _ in 0..count {
        let began = Instant::now();
        stream.write_all(b"ping\n")?;
        stream.read_exact(&mut [0; 5])?;
        times.push(began.elapsed().as_micros());
    }
    times.sort_unstable();
    Ok(format!("{} {}", times[0], times[times.len() - 1]))
}

/// Sends the command that starts a stream, and then the stream.
fn push(address: &str, kib: u64) -> io::Result<String> {
    let mut stream = connect(address)?;
    let began = Instant::now();
    writeln!(stream, "stream {kib}")?;
    stream.write_all(&(0..kib << 10).map(pattern).collect::<Vec<u8>>())?;
    stream.read_exact(&mut [0; 1])?;
    Ok(began.elapsed().as_millis().to_string())
}

fn pattern(place: u64) -> u8 {
    (place ^ (place >> 8) ^ (place >> 16)) as u8
}

/// Receives a stream of this length, and confirms it.
pub fn receive_stream(mut stream: impl Read, kib: u64, mut writer: impl Write) {
    let mut bytes = vec![0; (kib << 10) as usize];
    let is_intact = stream.read_exact(&mut bytes).is_ok()
        && bytes.iter().enumerate().all(|(place, byte)| *byte == pattern(place as u64));
    if is_intact { &INTACT } else { &BROKEN }.fetch_add(1, SeqCst);
    let _ = writer.write_all(b"!");
}
