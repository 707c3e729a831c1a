// This file remembers what may explain a failure, and finds what a failure's message is about.
// Like events.go, it joins the standard library.

package nettrace

import (
	"fmt"
	"os"
	"reflect"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
)

const (
	maxClues          = 1024
	lowestServerError = 500
)

// A clue is an error or an HTTP status that a later failure may quote.
type clue struct {
	// text is what a message contains if it quotes the clue.
	text         string
	err          error
	isFromSocket bool
	httpStatus   int
}

// mutex guards these.
var (
	latestClues []clue
	clueCount   int
	// brokenGoroutines holds those that have sent nothing since a socket returned an error to them.
	brokenGoroutines = map[string]bool{}
	// pendingStatus is that of the latest HTTP response, until the process sends something else.
	pendingStatus int
)

// sentinelNames maps an error to the name of its variable.
var sentinelNames sync.Map

// NameSentinel gives an error without its own type the name by which it is reported.
func NameSentinel(err error, name string) {
	sentinelNames.Store(err, name)
}

func remember(latest clue) {
	mutex.Lock()
	defer mutex.Unlock()
	if hasRunner {
		clueCount++
		latestClues = append(latestClues, latest)
		latestClues = latestClues[max(0, len(latestClues)-maxClues):]
	}
}

// NoteFormatted remembers the text into which fmt has turned an error, as it does for testify.
func NoteFormatted(err error, text string) {
	// Assertion libraries indent the later lines.
	line, _, _ := strings.Cut(strings.TrimSpace(text), "\n")
	remember(clue{text: line, err: err})
}

// NoteSocketError remembers an error that a socket returned to the calling goroutine.
func NoteSocketError(err error) {
	remember(clue{text: err.Error(), err: err, isFromSocket: true})
	mutex.Lock()
	defer mutex.Unlock()
	if hasRunner {
		goroutine, _ := goroutineIDs()
		brokenGoroutines[goroutine] = true
	}
}

// NoteDriverResult remembers the error with which an SQL driver replaces that of its socket.
// MySQL's driver, for one, only logs the original.
func NoteDriverResult(err error) {
	if err == nil {
		return
	}
	goroutine, _ := goroutineIDs()
	mutex.Lock()
	isBroken := brokenGoroutines[goroutine]
	delete(brokenGoroutines, goroutine)
	mutex.Unlock()
	if isBroken {
		remember(clue{text: fmt.Sprint(err), err: err, isFromSocket: true})
	}
}

// NoteStatus remembers the status of an HTTP response.
func NoteStatus(status int) {
	if status >= lowestServerError {
		remember(clue{text: strconv.Itoa(status), httpStatus: status})
	}
	mutex.Lock()
	defer mutex.Unlock()
	pendingStatus = status
}

// noteProgress is called before each send, with the mutex held.
func noteProgress() {
	pendingStatus = 0
	if len(brokenGoroutines) > 0 {
		goroutine, _ := goroutineIDs()
		delete(brokenGoroutines, goroutine)
	}
}

// clues returns those since the test began, latest first.
func (t *Test) clues() (clues []clue) {
	t.update(func() {
		count := min(clueCount-t.firstClue, len(latestClues))
		clues = slices.Clone(latestClues[len(latestClues)-count:])
	})
	slices.Reverse(clues)
	return clues
}

func (c clue) isQuotedIn(message Message) bool {
	return c.text != "" && strings.Contains(message.Text, c.text)
}

// httpStatus returns the status of the server error that a message quotes or directly follows, or 0.
func (t *Test) httpStatus(message Message) (status int) {
	for _, clue := range t.clues() {
		if clue.httpStatus != 0 && clue.isQuotedIn(message) {
			return clue.httpStatus
		}
	}
	t.update(func() {
		if pendingStatus >= lowestServerError {
			status = pendingStatus
		}
	})
	return status
}

// causes describes the errors among a message's arguments, and then those that it quotes.
// It calls the methods of the user's errors, so it runs without the mutex.
func (t *Test) causes(message Message) []link {
	clues := t.clues()
	var causes []error
	for _, argument := range message.Arguments {
		if err, isError := argument.(error); isError {
			causes = appendUnwrapped(causes, err)
		}
	}
	for _, clue := range clues {
		if clue.isQuotedIn(message) {
			causes = appendUnwrapped(causes, clue.err)
		}
	}
	chain := []link{}
	for _, err := range causes {
		isFromSocket := slices.ContainsFunc(clues, func(c clue) bool { return c.isFromSocket && isSame(c.err, err) })
		chain = append(chain, describe(err, isFromSocket))
	}
	return chain
}

// appendUnwrapped appends an error and those that it wraps, unless it is there already.
func appendUnwrapped(causes []error, err error) (all []error) {
	isKnown := slices.ContainsFunc(causes, func(known error) bool { return isSame(known, err) })
	if err == nil || isKnown || len(causes) >= maxChain {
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

// isSame does not panic, as == would if both errors were slices.
func isSame(a, b error) bool {
	if reflect.ValueOf(a).Comparable() {
		return a == b
	}
	return reflect.DeepEqual(a, b)
}

// callsErrorMethod reports whether a line of the project in this stack calls a method Error, as in
// t.Fatal(err.Error()). No patch can observe that call, since each type has its own method.
func callsErrorMethod(stack []runtime.Frame) bool {
	return slices.ContainsFunc(stack, func(frame runtime.Frame) bool {
		if projectPath(frame.File) == "" {
			return false
		}
		source, _ := os.ReadFile(frame.File)
		lines := strings.Split(string(source), "\n")
		return 0 < frame.Line && frame.Line <= len(lines) && strings.Contains(lines[frame.Line-1], ".Error()")
	})
}
