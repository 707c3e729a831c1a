// This file tracks the running tests and writes the events of docs/internals/test-runners.md.
//
// An overlay adds it to the standard library. Both net and testing need it, so it joins a small
// package that either can import. The user's toolchain compiles it, so it needs only Go 1.21.

package nettrace

import (
	"encoding/json"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
)

const (
	maxFrames     = 12
	maxTraceLines = 40
	// A host, an owner and a repository name most modules, whichever of their packages writes.
	moduleParts = 3
	// A runner that inherits this variable was started by a test, so its tests are not the suite's.
	insideTest = "ELENCHUS_INSIDE_TEST"
)

// Tests may change the environment, so it is read at the start.
var (
	eventsPath = os.Getenv("ELENCHUS_TEST_EVENTS")
	project    = os.Getenv("ELENCHUS_PROJECT")
)

var (
	// mutex guards the variables below and the fields of every Test.
	mutex     sync.Mutex
	hasRunner bool
	running   = map[*Test]bool{}
	lastSend  string
	// httpPorts has the local ports whose writes SendRequest reports.
	httpPorts = map[int]bool{}
)

// A Test is a test or subtest that has begun. The methods of a nil Test do nothing.
type Test struct {
	name      string
	parent    *Test
	goroutine string
	phase     string
	// isPaused is true while t.Parallel waits.
	isPaused bool
	// firstClue is the number of clues before the test.
	firstClue int
	lastLog   *Message
	failures  []failure
}

type event struct {
	Event    string     `json:"event"`
	PID      int        `json:"pid"`
	Name     string     `json:"name,omitempty"`
	Port     int        `json:"port,omitempty"`
	Test     string     `json:"test,omitempty"`
	Phase    string     `json:"phase,omitempty"`
	Outcome  string     `json:"outcome,omitempty"`
	Frames   *[]string  `json:"frames,omitempty"`
	Library  string     `json:"library,omitempty"`
	Failures *[]failure `json:"failures,omitempty"`
}

var eventsFile = sync.OnceValue(func() *os.File {
	// If this fails, writes to the nil file fail too, and the tests run unobserved.
	file, _ := os.OpenFile(eventsPath, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	return file
})

func (e event) encode() string {
	e.PID = os.Getpid()
	line, _ := json.Marshal(e)
	return string(line) + "\n"
}

func (e event) emit() {
	eventsFile().WriteString(e.encode())
}

// StartRunner reports whether the tests of this process are to be reported.
func StartRunner() bool {
	if eventsPath == "" || os.Getenv(insideTest) != "" {
		return false
	}
	os.Setenv(insideTest, "1")
	mutex.Lock()
	defer mutex.Unlock()
	hasRunner = true
	event{Event: "runner", Name: "go"}.emit()
	return true
}

// Begin starts a test on the calling goroutine. Go's tests have no set-up phase.
func Begin(name string, parent *Test) *Test {
	goroutine, _ := goroutineIDs()
	test := &Test{name: name, parent: parent, goroutine: goroutine, failures: []failure{}}
	mutex.Lock()
	running[test] = true
	test.firstClue = clueCount
	pendingStatus = 0
	mutex.Unlock()
	test.Enter("call")
	return test
}

func (t *Test) update(change func()) {
	if t != nil {
		mutex.Lock()
		defer mutex.Unlock()
		change()
	}
}

// Enter starts a phase.
func (t *Test) Enter(phase string) {
	t.update(func() {
		if running[t] && t.phase != phase {
			t.phase = phase
			event{Event: "phase", Test: t.name, Phase: phase}.emit()
		}
	})
}

// SetPaused tells whether the test is waiting for its turn to run in parallel.
func (t *Test) SetPaused(isPaused bool) {
	t.update(func() { t.isPaused = isPaused })
}

// End reports the test's outcome.
func (t *Test) End(outcome string) {
	t.update(func() {
		if running[t] {
			delete(running, t)
			event{Event: "end", Test: t.name, Outcome: outcome, Failures: &t.failures}.emit()
		}
	})
}

// Send reports that the caller is about to write to the TCP socket with a local port.
func Send(port int) {
	if eventsPath != "" {
		report(port, callers(), false)
	}
}

// SendRequest reports that net/http is about to write the caller's request to that socket, from another goroutine.
func SendRequest(port int) {
	if eventsPath != "" {
		report(port, callers(), true)
	}
}

func report(port int, stack []runtime.Frame, isRequest bool) {
	frames := projectFrames(stack)
	send := event{Event: "send", Port: port, Frames: &frames, Library: libraryOf(stack)}
	mutex.Lock()
	defer mutex.Unlock()
	noteProgress()
	if isRequest {
		httpPorts[port] = true
	} else if httpPorts[port] && len(frames) == 0 {
		return
	}
	if test := sender(); test != nil {
		send.Test = test.name
		send.Phase = test.phase
		test.lastLog = nil
	} else if hasRunner && len(running) == 0 {
		send.Phase = "setup"
	}
	if line := send.encode(); line != lastSend {
		lastSend = line
		eventsFile().WriteString(line)
	}
}

// sender returns the test for which the calling goroutine works, or nil if that is not known.
func sender() *Test {
	if len(running) <= 1 {
		return onlyActiveTest()
	}
	goroutine, creator := goroutineIDs()
	if test := testOn(goroutine); test != nil {
		return test
	}
	if test := onlyActiveTest(); test != nil {
		return test
	}
	return testOn(creator)
}

func testOn(goroutine string) *Test {
	for test := range running {
		if test.goroutine == goroutine {
			return test
		}
	}
	return nil
}

// onlyActiveTest returns the test that waits for neither its turn nor a subtest, if there is just one.
func onlyActiveTest() *Test {
	isWaiting := map[*Test]bool{}
	for test := range running {
		if test.isPaused {
			isWaiting[test] = true
		} else {
			isWaiting[test.parent] = true
		}
	}
	var active *Test
	for test := range running {
		if isWaiting[test] {
			continue
		}
		if active != nil {
			return nil
		}
		active = test
	}
	return active
}

// goroutineIDs returns the ids of the calling goroutine and its creator, which only a trace shows.
func goroutineIDs() (own, creator string) {
	buffer := make([]byte, 16<<10)
	trace := string(buffer[:runtime.Stack(buffer, false)])
	own, _, _ = strings.Cut(strings.TrimPrefix(trace, "goroutine "), " ")
	_, creator, _ = strings.Cut(trace, " in goroutine ")
	creator, _, _ = strings.Cut(creator, "\n")
	return strings.Clone(own), creator
}

// callers returns the stack of the calling goroutine, innermost first.
func callers() []runtime.Frame {
	var counters [128]uintptr
	frames := runtime.CallersFrames(counters[:runtime.Callers(2, counters[:])])
	var stack []runtime.Frame
	for hasMore := true; hasMore; {
		var frame runtime.Frame
		frame, hasMore = frames.Next()
		stack = append(stack, frame)
	}
	return stack
}

var projectRoots = sync.OnceValue(func() []string {
	if resolved, err := filepath.EvalSymlinks(project); err == nil {
		return []string{filepath.Clean(project) + "/", resolved + "/"}
	}
	return nil
})

var standardLibrary = sync.OnceValue(func() string {
	_, file, _, _ := runtime.Caller(0)
	directory, _, _ := strings.Cut(file, "/internal/nettrace/")
	return directory + "/"
})

func projectFrames(stack []runtime.Frame) []string {
	places := []string{}
	for _, frame := range stack {
		if path := projectPath(frame.File); path != "" && len(places) < maxFrames {
			places = append(places, path+":"+strconv.Itoa(frame.Line))
		}
	}
	return places
}

// libraryOf returns the start of the innermost import path outside the standard library, unless that is the project's.
func libraryOf(stack []runtime.Frame) string {
	for _, frame := range stack {
		if projectPath(frame.File) != "" {
			break
		}
		if !strings.HasPrefix(frame.File, standardLibrary()) && frame.File != "<autogenerated>" {
			lastSlash := strings.LastIndex(frame.Function, "/") + 1
			name, _, _ := strings.Cut(frame.Function[lastSlash:], ".")
			parts := strings.Split(frame.Function[:lastSlash]+name, "/")
			return strings.Join(parts[:min(len(parts), moduleParts)], "/")
		}
	}
	return ""
}

// projectPath returns the path relative to the project's root, or "" if the file is not the project's own.
func projectPath(file string) string {
	for _, root := range projectRoots() {
		path, isBelow := strings.CutPrefix(file, root)
		// The directories of a module cache have a version after an "@".
		isInstalled := strings.Contains("/"+path, "/vendor/") || strings.Contains(path, "@v")
		if isBelow && !isInstalled && !strings.HasPrefix(file, standardLibrary()) {
			return path
		}
	}
	return ""
}
