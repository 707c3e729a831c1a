// This file describes why a test failed. Like events.go, it joins the standard library.

package nettrace

import (
	"fmt"
	"reflect"
	"regexp"
	"runtime"
	"strings"
	"syscall"
)

const (
	maxChain   = 8
	maxMessage = 1000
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
	IsFromTimer  bool     `json:"is_from_timer,omitempty"`
	HTTPStatus   int      `json:"http_status,omitempty"`
}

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

// Log remembers a message, in case the test fails without one before its next send.
func (t *Test) Log(message Message) {
	t.update(func() { t.lastLog = &message })
}

// Fail records a failure in the current phase.
func (t *Test) Fail(message Message) {
	if t != nil {
		t.record("", t.chainOf(message))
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
	if _, isError := value.(error); isError {
		t.record(phase, t.causes(message))
	} else {
		t.record(phase, t.chainOf(message))
	}
}

// chainOf describes a message and its causes. It must run on the goroutine that fails.
func (t *Test) chainOf(message Message) []link {
	own := link{Types: []string{}, Message: plain(message.Text), HTTPStatus: t.httpStatus(message)}
	causes := t.causes(message)
	if len(causes) == 0 && callsErrorMethod(callers()) {
		// Only the text is left of that error.
		causes = []link{{Types: []string{}, Message: own.Message}}
	}
	return append([]link{own}, causes...)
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

func describe(err error, isFromSocket bool) link {
	return link{
		Types:        types(err),
		Message:      plain(fmt.Sprint(err)),
		Code:         code(err),
		IsFromSocket: isFromSocket,
		IsFromTimer:  isTimeout(err),
	}
}

func types(err error) []string {
	names := []string{reflect.TypeOf(err).String()}
	if _, isBug := err.(runtime.Error); isBug {
		names = append(names, "runtime.Error")
	}
	sentinelNames.Range(func(sentinel, name any) bool {
		if sentinel == err {
			names = append(names, name.(string))
		}
		return true
	})
	return names
}

func isTimeout(err error) bool {
	// The method of a nil pointer may panic.
	defer func() { recover() }()
	timeout, hasMethod := err.(interface{ Timeout() bool })
	return hasMethod && timeout.Timeout()
}

func code(err error) string {
	// The method of a nil pointer may panic.
	defer func() { recover() }()
	switch coded := err.(type) {
	case syscall.Errno:
		return errnoNames[coded]
	case interface{ SQLState() string }:
		return coded.SQLState()
	case interface{ RedisError() }:
		// The protocol begins each error with its code.
		code, _, _ := strings.Cut(err.Error(), " ")
		return code
	}
	if status := grpcStatus(reflect.ValueOf(err)); status != "" {
		return status
	}
	return codeInField(reflect.Indirect(reflect.ValueOf(err)))
}

// grpcStatus uses reflection, because the standard library cannot import gRPC's types.
func grpcStatus(err reflect.Value) string {
	if status := err.MethodByName("GRPCStatus"); status.IsValid() {
		err = status.Call(nil)[0]
	}
	code := err.MethodByName("Code")
	if !code.IsValid() || code.Type().String() != "func() codes.Code" {
		return ""
	}
	return fmt.Sprint(code.Call(nil)[0])
}

// codeInField serves the drivers of MySQL and AMQP, which have no method for their codes.
func codeInField(err reflect.Value) string {
	if err.Kind() != reflect.Struct {
		return ""
	}
	if number := err.FieldByName("Number"); number.CanUint() {
		return fmt.Sprint(number.Uint())
	}
	if code := err.FieldByName("Code"); code.CanInt() && strings.Contains(err.Type().PkgPath(), "amqp") {
		return fmt.Sprint(code.Int())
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
