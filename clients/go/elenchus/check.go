package elenchus

import (
	"fmt"
	"io"
	"log"
	"os"
	"time"
)

const (
	defaultCheckTimeout   = 2 * time.Minute
	violationsPerClassMax = 20
	shownOperationsMax    = 100
)

// ServeCheck serves a check that runs after healing, while the nodes are up, and exits. It returns at
// once if Elenchus wants another part of the program.
//
// The check calls [Trial.Report] for each violation. An error or a panic makes the verdict unknown,
// unless the check has found a violation. It may take as long as timeout, where 0 means two minutes.
func ServeCheck(check func(trial *Trial) error, timeout time.Duration) {
	if timeout == 0 {
		timeout = defaultCheckTimeout
	}
	if !isWanted(object{"serves": "check", "timeout_ms": timeout.Milliseconds()}) {
		return
	}
	output := takeOutput()
	cluster, err := io.ReadAll(os.Stdin)
	if err != nil {
		log.Fatal(err)
	}
	trial, err := readTrial(os.Args[len(os.Args)-1], cluster)
	if err != nil {
		log.Fatal(err)
	}
	if _, err := fmt.Fprintln(output, marshal(trial.run(check))); err != nil {
		log.Fatal(err)
	}
	os.Exit(0)
}

type violation struct {
	Class      string `json:"class"`
	Reason     string `json:"reason"`
	Operations []int  `json:"operations"`
}

// Report records a violation. Its class is a name such as "lost-job". Report is safe for concurrent use.
func (t *Trial) Report(class, reason string, operations ...Operation) {
	indexes := make([]int, min(len(operations), shownOperationsMax))
	for i := range indexes {
		indexes[i] = operations[i].Index
	}
	t.lock.Lock()
	defer t.lock.Unlock()
	t.violations = append(t.violations, violation{class, reason, indexes})
}

// run runs the check, and returns its answer.
func (t *Trial) run(check func(*Trial) error) object {
	var unchecked error
	if err := catch(func() { unchecked = check(t) }); err != nil {
		unchecked = err
	}
	t.lock.Lock()
	defer t.lock.Unlock()
	if unchecked == nil {
		unchecked = t.stillDraining
	}
	switch {
	case len(t.violations) > 0:
		return invalidAnswer(t.violations, unchecked)
	case unchecked != nil:
		return object{"verdict": "unknown", "reason": unchecked.Error()}
	default:
		return object{"verdict": "valid", "reason": "the check found no violation"}
	}
}

func invalidAnswer(violations []violation, unchecked error) object {
	var classes []string
	byClass := map[string][]violation{}
	for _, found := range violations {
		if byClass[found.Class] == nil {
			classes = append(classes, found.Class)
		}
		byClass[found.Class] = append(byClass[found.Class], found)
	}
	var shown []violation
	for _, class := range classes {
		some := byClass[class]
		shown = append(shown, some[:min(len(some), violationsPerClassMax)]...)
	}
	reason := violations[0].Reason
	if len(shown) < len(violations) {
		reason += fmt.Sprintf("; %d violations were found, and some are listed", len(violations))
	}
	answer := object{"verdict": "invalid", "reason": reason, "violations": shown}
	if unchecked != nil {
		answer["unchecked"] = unchecked.Error()
	}
	return answer
}
