package elenchus

import (
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"
)

const recordedEvents = `{"elenchus":"history","version":1}
{"index":0,"process":0,"type":"invoke","f":"submit","key":3,"value":1}
{"index":1,"process":1,"type":"invoke","f":"submit","key":3,"value":2}
{"index":2,"process":"nemesis","type":"info","f":"pause"}
{"index":3,"process":1,"type":"fail","f":"submit","key":3,"value":2,"error":["refused",9]}
{"index":4,"process":0,"type":"ok","f":"submit","key":3,"value":"job"}
{"index":5,"process":0,"type":"invoke","f":"poll"}
{"index":6,"process":0,"type":"o`

func trialDirectory(t *testing.T) string {
	directory := t.TempDir()
	if err := os.WriteFile(filepath.Join(directory, "history.jsonl"), []byte(recordedEvents), 0o600); err != nil {
		t.Fatal(err)
	}
	return directory
}

func healedTrial(t *testing.T) *Trial {
	cluster := `{"nodes":[{"node":"n1","ip":"127.0.0.1","addresses":{"client":"127.0.0.1:7"}}],"prefix":"p","timeout_ms":60000}`
	trial, err := readTrial(trialDirectory(t), []byte(cluster))
	if err != nil {
		t.Fatal(err)
	}
	return trial
}

func TestATrialHasTheClusterAndTheHistory(t *testing.T) {
	trial := healedTrial(t)
	want := []Operation{
		{F: "submit", Key: 3, Value: 1, Type: "ok", Result: "job", Index: 0},
		{F: "submit", Key: 3, Value: 2, Type: "refused", Result: 9, Index: 1},
		{F: "poll", Type: "info", Index: 5},
	}
	if !reflect.DeepEqual(trial.Operations(), want) || !reflect.DeepEqual(trial.Operations("poll"), want[2:]) {
		t.Errorf("got %+v", trial.Operations())
	}
	if trial.Node("n1").Port() != 7 || trial.ClientKey(3) != "p/3" {
		t.Errorf("got %+v", trial)
	}
}

func TestAnswers(t *testing.T) {
	const stalled = 20 * time.Millisecond
	for _, c := range []struct {
		name  string
		check func(*Trial) error
		texts []string
	}{
		{"no violation is valid", func(*Trial) error { return nil }, []string{`"verdict":"valid"`}},
		{"an error is unknown", func(*Trial) error { return errors.New("down") }, []string{`{"reason":"down","verdict":"unknown"}`}},
		{"a missing node is unknown", func(trial *Trial) error {
			trial.Node("n9")
			return nil
		}, []string{`"verdict":"unknown"`, "no node named", "check_test.go:"}},
		{"violations outlive a panic", func(trial *Trial) error {
			for range 30 {
				trial.Report("lost-job", "lost", trial.Operations("poll")...)
			}
			trial.Report("other", "odd")
			panic("late")
		}, []string{
			`"verdict":"invalid"`, `"reason":"lost; 31 violations were found, and some are listed"`, `"unchecked":"panic: late`,
			`"violations":[` + strings.Repeat(`{"class":"lost-job","reason":"lost","operations":[5]},`, 20) +
				`{"class":"other","reason":"odd","operations":[]}]`,
		}},
		{"a backlog may drain for longer than the stall time", func(trial *Trial) error {
			left := 10
			_, err := Drain(trial, stalled, func() (int, error) { left--; return left, nil })
			return err
		}, []string{`"verdict":"valid"`}},
		{"a backlog whose items are replaced has not stalled", func(trial *Trial) error {
			item := 0
			_, err := Drain(trial, stalled, func() ([]int, error) {
				if item++; item == 10 {
					return nil, nil
				}
				return []int{item}, nil
			})
			return err
		}, []string{`"verdict":"valid"`}},
		{"a stalled backlog names its operations", func(trial *Trial) error {
			_, err := Drain(trial, stalled, func() ([]Operation, error) { return trial.Operations("submit"), nil })
			return err
		}, []string{`{"class":"stalled-backlog","reason":"the backlog has not shrunk for 0.02 s, and has 2 left","operations":[0,1]}`}},
		{"still draining is unknown even if the error is ignored", func(trial *Trial) error {
			trial.deadline = time.Now()
			_, _ = Drain(trial, 0, func() (map[int]bool, error) { return map[int]bool{1: true}, nil })
			return nil
		}, []string{`"verdict":"unknown"`, "still draining, with 1 left"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			answer := marshal(healedTrial(t).run(c.check))
			for _, text := range c.texts {
				if !strings.Contains(answer, text) {
					t.Errorf("%s is missing in %s", text, answer)
				}
			}
		})
	}
}
