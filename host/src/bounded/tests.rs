use super::*;

/// A limit that is not expected to expire, and one that is.
const LONG: Duration = Duration::from_secs(120);
const SHORT: Duration = Duration::from_millis(100);

fn shell(script: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", script]).process_group(0);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn wait_for(mut command: Command, stdout: &mut dyn Write, limit: Duration) -> Result<ExitStatus, ErrorKind> {
    let streams = Streams { input: &mut io::repeat(b'x'), outputs: [stdout, &mut io::sink()] };
    wait(command.spawn().unwrap(), streams, limit, None).map_err(|error| error.kind())
}

#[test]
fn more_than_a_pipe_holds_passes_in_both_directions() {
    let input = vec![b'x'; 3 << 20];
    let mut stdout = Vec::new();
    let mut stderr = Buffer::tail(4);
    let streams = Streams { input: &mut &input[..], outputs: [&mut stdout, &mut stderr] };
    let status = wait(shell("cat; echo the end >&2; exit 3").spawn().unwrap(), streams, LONG, None).unwrap();
    assert_eq!(status.code(), Some(3));
    assert!(stdout == input);
    assert_eq!(stderr.into_text(), "end\n");
}

#[test]
fn neither_unread_input_nor_a_background_process_is_awaited() {
    let mut output = Vec::new();
    // The background process ends when its input is closed, which is after the wait.
    let status = wait_for(shell("exec 3<&0; cat <&3 >/dev/null & echo done"), &mut output, LONG);
    assert!(status.unwrap().success());
    assert_eq!(output, b"done\n");
}

#[test]
fn a_flood_ends_at_the_limit_of_its_output_or_of_its_time() {
    let mut head = Buffer::head(4);
    assert_eq!(wait_for(shell("yes"), &mut head, LONG), Err(ErrorKind::WriteZero));
    assert_eq!(head.into_text(), "y\ny\n");
    assert_eq!(wait_for(shell("yes"), &mut io::sink(), SHORT), Err(ErrorKind::TimedOut));
}

#[test]
fn a_program_is_killed_with_its_children() {
    // Each process holds the pipe, which therefore ends with the last of them.
    let (mut held, holder) = io::pipe().unwrap();
    let mut command = shell("sleep 600 & echo started; wait");
    command.stderr(holder);
    let began = Instant::now();
    assert_eq!(wait_for(command, &mut Buffer::head(0), LONG), Err(ErrorKind::WriteZero));
    io::copy(&mut held, &mut io::sink()).unwrap();
    assert!(began.elapsed() < LONG);
}

#[test]
fn a_program_can_be_cancelled() {
    let streams = Streams { input: &mut io::empty(), outputs: [&mut io::sink(), &mut io::sink()] };
    let ended = wait(shell("sleep 600").spawn().unwrap(), streams, LONG, Some(&AtomicBool::new(true)));
    assert_eq!(ended.unwrap_err().kind(), ErrorKind::Interrupted);
}

#[tokio::test(flavor = "current_thread")]
async fn the_asynchronous_form_keeps_the_end_of_each_output() {
    let output = run(shell("seq 100000; echo no >&2"), LONG, 7).await.unwrap();
    assert_eq!(output.stdout, b"100000\n");
    assert_eq!(output.stderr, b"no\n");
}
