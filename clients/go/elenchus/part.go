package elenchus

import (
	"bufio"
	"errors"
	"fmt"
	"log"
	"os"
	"path"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// This file has what models, generators and live checks share. docs/reference/test-programs.md has
// their protocol.

const (
	partVariable = "ELENCHUS_PART"
	inputSize    = 1 << 16
	stackSizeMax = 1 << 20
	// The watchdog counts ticks instead of reading the clock, so a suspended process does not time out.
	watchdogTicks = 20
)

// callTimeMax is a variable so that the tests need not wait for it.
var callTimeMax = 5 * time.Second

// isWanted reports whether this process is to serve the part. If Elenchus only asks for the parts,
// it announces the part.
func isWanted(greeting object) bool {
	wanted := os.Getenv(partVariable)
	if wanted == "describe" {
		fmt.Printf("\n%s\n", marshal(greeting))
	}
	return wanted == greeting["serves"]
}

// takeOutput returns standard output, and sends whatever else is printed to the log.
func takeOutput() *os.File {
	output := os.Stdout
	os.Stdout = os.Stderr
	return output
}

// stop is a panic that this package has raised, with a message for the user.
type stop string

func stopf(format string, arguments ...any) { panic(stop(fmt.Sprintf(format, arguments...))) }

func (s stop) Error() string { return string(s) }

// catch runs a function, and returns its panic as an error with the stack of the user's code.
func catch(run func()) (err error) {
	hasReturned := false
	defer func() {
		if hasReturned {
			return
		}
		cause := recover()
		if _, isOurs := cause.(stop); !isOurs {
			cause = fmt.Sprint("panic: ", cause)
		}
		err = errors.New(withFrames(fmt.Sprint(cause), string(debug.Stack())))
	}()
	run()
	hasReturned = true
	return nil
}

// withFrames appends the frames of a goroutine's stack, up to where this package called the user.
func withFrames(message, stack string) string {
	_, ownFile, _, _ := runtime.Caller(0)
	lines := strings.Split(strings.TrimSpace(stack), "\n")
	var frames, pending []string
	for i := 2; i < len(lines); i++ {
		function, location := lines[i-1], lines[i]
		if !strings.HasPrefix(location, "\t") {
			continue
		}
		location, _, _ = strings.Cut(location, " +0x")
		isOurs := path.Dir(location[1:]) == path.Dir(ownFile) && !strings.Contains(location, "_test.go:")
		switch {
		case isOurs:
			frames = append(frames, pending...)
			pending = nil
		case !strings.HasPrefix(function, "runtime.") && !strings.HasPrefix(function, "runtime/") && !strings.HasPrefix(function, "panic("):
			// The arguments are only addresses.
			if arguments := strings.LastIndex(function, "("); arguments > 0 {
				function = function[:arguments]
			}
			pending = append(pending, "  "+function, "    "+location[1:])
		}
	}
	return strings.Join(append([]string{message}, frames...), "\n")
}

// part answers the requests for a model or a generator.
type part struct {
	// answer appends the value of `ok` to the response, or panics.
	answer func(request string, response []byte) []byte

	output  *os.File
	writing sync.Mutex

	requests uint32
	// progress is 0 between requests. Otherwise its high half counts the requests, and its low half is
	// 1 more than the position in the request that is being worked on, or 0.
	progress atomic.Uint64
}

// workOn records the position for an error, and restarts the watchdog.
func (p *part) workOn(position int) { p.progress.Store(uint64(p.requests)<<32 | uint64(position+1)) }

// run serves requests until standard input ends, and exits.
func (p *part) run(greeting object) {
	p.output = takeOutput()
	p.write([]byte("\n" + marshal(greeting) + "\n"))
	goroutine, _, _ := strings.Cut(string(debug.Stack()), "[")
	go p.watch(goroutine)
	var response []byte
	for input := bufio.NewReaderSize(os.Stdin, inputSize); ; {
		request, err := input.ReadString('\n')
		if err != nil {
			os.Exit(0)
		}
		response = p.respond(request, response[:0])
		p.write(response)
	}
}

func (p *part) respond(request string, response []byte) []byte {
	p.requests++
	p.workOn(-1)
	defer p.progress.Store(0)
	if err := catch(func() { response = p.answer(request, append(response, `{"ok":`...)) }); err != nil {
		return errorResponse(err.Error(), p.progress.Load())
	}
	return append(response, "}\n"...)
}

func errorResponse(message string, progress uint64) []byte {
	response := object{"error": message, "at": nil}
	if position := uint32(progress); position > 0 {
		response["at"] = position - 1
	}
	return []byte(marshal(response) + "\n")
}

func (p *part) write(line []byte) {
	p.writing.Lock()
	defer p.writing.Unlock()
	if _, err := p.output.Write(line); err != nil {
		log.Fatal(err)
	}
}

// watch reports a call that takes too long. It then exits, because a goroutine cannot be interrupted.
func (p *part) watch(goroutine string) {
	var last uint64
	for idleTicks := 0; idleTicks < watchdogTicks; idleTicks++ {
		time.Sleep(callTimeMax / watchdogTicks)
		if progress := p.progress.Load(); progress != last || progress == 0 {
			last = progress
			idleTicks = -1
		}
	}
	// The lock is never released, so the call cannot add a second response if it returns after all.
	p.writing.Lock()
	message := fmt.Sprintf("it did not return within %g s", callTimeMax.Seconds())
	stacks := make([]byte, stackSizeMax)
	for stack := range strings.SplitSeq(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
		if strings.HasPrefix(stack, goroutine) {
			message = withFrames(message, stack)
		}
	}
	// If this fails, Elenchus is gone.
	_, _ = p.output.Write(errorResponse(message, last))
	os.Exit(1)
}
