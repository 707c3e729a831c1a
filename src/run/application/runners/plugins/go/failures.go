// This file describes why a test failed. Like events.go, it joins the standard library.

package nettrace

import (
	"fmt"
	"reflect"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
)

const (
	maxChain        = 8
	maxMessage      = 1000
	maxSocketErrors = 64
)

// A Message is what a test printed, with the values from which it was formatted.
type Message struct {
	Text      string
	Arguments []any
}

type failure struct {
	Phase  string   `json:"phase,omitempty"`
	Frames []string `json:"frames"`
	Trace  string   `json:"trace"`
	Chain  []link   `json:"chain"`
}

type link struct {
	Types        []string `json:"types"`
	Message      string   `json:"message"`
	Code         string   `json:"code,omitempty"`
	IsFromSocket bool     `json:"is_from_socket,omitempty"`
}

// mutex guards these two.
var (
	latestSocketErrors []error
	socketErrorCount   int
)

// The standard library has no table of these names.
var errnoNames = map[syscall.Errno]string{
	syscall.ECONNABORTED: "ECONNABORTED",
	syscall.ECONNREFUSED: "ECONNREFUSED",
	syscall.ECONNRESET:   "ECONNRESET",
	syscall.EHOSTUNREACH: "EHOSTUNREACH",
	syscall.ENETUNREACH:  "ENETUNREACH",
	syscall.EPIPE:        "EPIPE",
	syscall.ETIMEDOUT:    "ETIMEDOUT",
}

// NoteSocketError remembers an error that a socket returned, in case a failure quotes it.
func NoteSocketError(err error) {
	if eventsPath == "" {
		return
	}
	mutex.Lock()
	defer mutex.Unlock()
	socketErrorCount++
	latestSocketErrors = append(latestSocketErrors, err)
	latestSocketErrors = latestSocketErrors[max(0, len(latestSocketErrors)-maxSocketErrors):]
}

// Log remembers a message, in case the test fails without one before its next send.
func (t *Test) Log(message Message) {
	t.update(func() { t.lastLog = &message })
}

// Fail records a failure in the current phase.
func (t *Test) Fail(message Message) {
	if t != nil {
		t.record("", append([]link{{Types: []string{}, Message: plain(message.Text)}}, t.causes(message)...))
	}
}

// FailWithoutMessage records a call of t.Fail or t.FailNow, unless a message has explained it.
func (t *Test) FailWithoutMessage() {
	var message Message
	isExplained := true
	t.update(func() {
		isExplained = len(t.failures) > 0
		if t.lastLog != nil {
			message = *t.lastLog
		}
	})
	if !isExplained {
		t.Fail(message)
	}
}

// Panic records a panic. The caller must be a deferred function, whose stack still shows the place.
func (t *Test) Panic(phase string, value any) {
	if t == nil {
		return
	}
	message := Message{Text: fmt.Sprint(value), Arguments: []any{value}}
	chain := t.causes(message)
	if _, isError := value.(error); !isError {
		chain = append([]link{{Types: []string{}, Message: plain(message.Text)}}, chain...)
	}
	t.record(phase, chain)
}

func (t *Test) record(phase string, chain []link) {
	stack := callers()
	t.update(func() {
		if phase == "" {
			phase = t.phase
		}
		chain = chain[:min(len(chain), maxChain)]
		t.failures = append(t.failures, failure{phase, projectFrames(stack), trace(stack), chain})
	})
}

// causes describes the errors among a message's arguments, and then the sockets' errors that it quotes.
// It calls the methods of the user's errors, so it runs without the mutex.
func (t *Test) causes(message Message) []link {
	var fromSockets []error
	t.update(func() {
		count := min(socketErrorCount-t.firstSocketError, len(latestSocketErrors))
		fromSockets = slices.Clone(latestSocketErrors[len(latestSocketErrors)-count:])
	})
	var causes []error
	for _, argument := range message.Arguments {
		if err, isError := argument.(error); isError {
			causes = appendUnwrapped(causes, err)
		}
	}
	for _, err := range fromSockets {
		if !slices.Contains(causes, err) && strings.Contains(message.Text, err.Error()) {
			causes = appendUnwrapped(causes, err)
		}
	}
	chain := []link{}
	for _, err := range causes {
		chain = append(chain, link{types(err), plain(fmt.Sprint(err)), code(err), slices.Contains(fromSockets, err)})
	}
	return chain
}

// appendUnwrapped appends an error and those that it wraps.
func appendUnwrapped(causes []error, err error) (all []error) {
	if err == nil || len(causes) >= maxChain {
		return causes
	}
	all = append(causes, err)
	// The method of a nil pointer may panic.
	defer func() { recover() }()
	switch wrapper := err.(type) {
	case interface{ Unwrap() error }:
		all = appendUnwrapped(all, wrapper.Unwrap())
	case interface{ Unwrap() []error }:
		for _, member := range wrapper.Unwrap() {
			all = appendUnwrapped(all, member)
		}
	}
	return all
}

func types(err error) []string {
	names := []string{fmt.Sprintf("%T", err)}
	if _, isBug := err.(runtime.Error); isBug {
		names = append(names, "runtime.Error")
	}
	return names
}

func code(err error) string {
	// The method of a nil pointer may panic.
	defer func() { recover() }()
	switch coded := err.(type) {
	case syscall.Errno:
		return errnoNames[coded]
	case interface{ SQLState() string }:
		return coded.SQLState()
	}
	// MySQL's driver has no method for its code.
	if value := reflect.Indirect(reflect.ValueOf(err)); value.Kind() == reflect.Struct {
		if number := value.FieldByName("Number"); number.CanUint() {
			return fmt.Sprint(number.Uint())
		}
	}
	return ""
}

func plain(text string) string {
	if strings.Contains(text, "\x1b") {
		text = regexp.MustCompile("\x1b\\[[0-9;]*[A-Za-z]").ReplaceAllString(text, "")
	}
	characters := []rune(strings.TrimSpace(text))
	return string(characters[:min(len(characters), maxMessage)])
}

func trace(stack []runtime.Frame) string {
	var lines []string
	for _, frame := range stack {
		isHarness := strings.HasPrefix(frame.Function, "testing.") ||
			strings.HasPrefix(frame.Function, "internal/nettrace.") || frame.Function == "runtime.goexit"
		if !isHarness && len(lines) < maxTraceLines {
			lines = append(lines, frame.Function, fmt.Sprintf("\t%s:%d", frame.File, frame.Line))
		}
	}
	return strings.Join(lines, "\n")
}
