// This file joins the package testing, whose patched functions call it. go.rs lists the patches.

package testing

import (
	"fmt"
	"internal/nettrace"
	"os"
	"runtime"
	"strings"
	"sync"
)

var elenchus struct {
	isReporting bool
	// prefix makes a test's name unique among packages.
	prefix string
	// selected holds the tests to run, and is nil if all are to run. partial holds their ancestors.
	selected map[string]bool
	partial  map[string]bool
	// tests maps a *common to its *nettrace.Test.
	tests sync.Map
}

func elenchusStart(importPath string) {
	if !nettrace.StartRunner() {
		return
	}
	elenchus.isReporting = true
	fmt.ElenchusObserve(nettrace.NoteFormatted)
	if importPath != "" {
		elenchus.prefix = importPath + "."
	}
	selection, err := os.ReadFile(os.Getenv("ELENCHUS_TEST_SELECTION"))
	if err != nil {
		return
	}
	elenchus.selected = map[string]bool{}
	elenchus.partial = map[string]bool{}
	for _, line := range strings.Split(string(selection), "\n") {
		name, isOwn := strings.CutPrefix(line, elenchus.prefix)
		if !isOwn {
			continue
		}
		elenchus.selected[name] = true
		for index, character := range name {
			if character == '/' {
				elenchus.partial[name[:index]] = true
			}
		}
	}
}

// elenchusIsSelected reports whether to run a test. A subtest cannot run without its parent, and a
// parent runs all its subtests unless some of them are selected.
func elenchusIsSelected(parent *T, name string) bool {
	isInWholeTest := parent.parent != nil && !elenchus.partial[parent.name]
	return elenchus.selected == nil || elenchus.selected[name] || elenchus.partial[name] || isInWholeTest
}

// elenchusIsTest is false for the root of all tests, and for the copy of a test that synctest makes.
func elenchusIsTest(c *common) bool {
	return c.parent != nil && c.parent.name != c.name
}

// elenchusTest returns the running test that c stands for, or nil.
func elenchusTest(c *common) *nettrace.Test {
	for c.parent != nil && !elenchusIsTest(c) {
		c = c.parent
	}
	value, _ := elenchus.tests.Load(c)
	test, _ := value.(*nettrace.Test)
	return test
}

func elenchusBegin(t *T) {
	if elenchus.isReporting && elenchusIsTest(&t.common) {
		elenchus.tests.Store(&t.common, nettrace.Begin(elenchus.prefix+t.name, elenchusTest(t.parent)))
	}
}

// elenchusPause returns the function that ends the pause.
func elenchusPause(t *T) func() {
	test := elenchusTest(&t.common)
	test.SetPaused(true)
	return func() { test.SetPaused(false) }
}

func elenchusCleanup(c *common) {
	if elenchusIsTest(c) {
		elenchusTest(c).Enter("teardown")
	}
}

func elenchusEnd(t *T) {
	test := elenchusTest(&t.common)
	if test == nil || !elenchusIsTest(&t.common) {
		return
	}
	switch {
	case t.Failed():
		test.End("failed")
	case t.Skipped():
		test.End("skipped")
	default:
		test.End("passed")
	}
	elenchus.tests.Delete(&t.common)
}

// elenchusLog and elenchusError return the text, so that the arguments are formatted only once.
func elenchusLog(c *common, arguments []any, text string) string {
	elenchusTest(c).Log(nettrace.Message{Text: text, Arguments: arguments})
	return text
}

func elenchusError(c *common, arguments []any, text string) string {
	elenchusTest(c).Fail(nettrace.Message{Text: text, Arguments: arguments})
	return text
}

func elenchusFail(c *common) {
	// Fail calls itself for each ancestor, and that is no failure of the ancestor's own.
	var counters [1]uintptr
	runtime.Callers(3, counters[:])
	caller, _ := runtime.CallersFrames(counters[:]).Next()
	if caller.Function != "testing.(*common).Fail" {
		elenchusTest(c).FailWithoutMessage()
	}
}

// elenchusPanic ends the test and its ancestors, because the panic ends the process.
func elenchusPanic(t *T, value any) {
	t.mu.RLock()
	phase := "call"
	if t.finished {
		phase = "teardown"
	}
	t.mu.RUnlock()
	elenchusTest(&t.common).Panic(phase, value)
	for c := &t.common; c != nil; c = c.parent {
		elenchusTest(c).End("failed")
	}
}
