package elenchus

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

// Trial is the healed cluster, and the history so far.
type Trial struct {
	Directory string
	Nodes     []Node

	prefix   string
	history  []Operation
	deadline time.Time

	lock       sync.Mutex
	violations []violation
	// stillDraining keeps a check from passing if it ignores that error of Drain.
	stillDraining error
}

// Node returns the node of this name, such as "n1". It panics if there is none.
func (t *Trial) Node(name string) Node {
	index := slices.IndexFunc(t.Nodes, func(node Node) bool { return node.Name == name })
	if index < 0 {
		stopf("the cluster has no node named %q; Trial.Nodes lists its nodes", name)
	}
	return t.Nodes[index]
}

// Operations returns the operations of these functions, or all, in the order of their invocations.
// It panics if none of these functions occurs.
func (t *Trial) Operations(functions ...string) []Operation {
	var operations []Operation
	for _, operation := range t.history {
		if len(functions) == 0 || slices.Contains(functions, operation.F) {
			operations = append(operations, operation)
		}
	}
	if len(functions) > 0 && len(operations) == 0 {
		stopf("the history has no operation named %s, so nothing can be checked", strings.Join(functions, " or "))
	}
	return operations
}

// ClientKey returns the key of a custom workload's operation, as its client got it.
func (t *Trial) ClientKey(key any) string { return fmt.Sprintf("%s/%v", t.prefix, key) }

func readTrial(directory string, description []byte) (*Trial, error) {
	var cluster struct {
		Nodes   []Node
		Prefix  string
		Started int64 `json:"started_ms"`
		Timeout int64 `json:"timeout_ms"`
	}
	cluster.Started = time.Now().UnixMilli()
	if len(bytes.TrimSpace(description)) > 0 {
		if err := json.Unmarshal(description, &cluster); err != nil {
			return nil, fmt.Errorf("cannot read the cluster from standard input: %w", err)
		}
	}
	// The timeout includes the program's start-up, and a check needs some time after its last wait.
	deadline := time.Now().Add(time.Until(time.UnixMilli(cluster.Started + cluster.Timeout*8/10)))
	trial := &Trial{Directory: directory, Nodes: cluster.Nodes, prefix: cluster.Prefix, deadline: deadline}
	events, err := os.ReadFile(filepath.Join(directory, "history.jsonl"))
	if err != nil {
		return nil, err
	}
	return trial, catch(func() { trial.history = readHistory(string(events)) })
}

func readHistory(events string) []Operation {
	var operations []Operation
	running := map[int]int{}
	lines := strings.Split(events, "\n")
	// The trial may be writing the last line.
	for _, line := range lines[:len(lines)-1] {
		event := parseJSON(line).(object)
		process, isClient := event["process"].(int)
		if !isClient {
			continue
		}
		if event["type"] == "invoke" {
			running[process] = len(operations)
			operations = append(operations, Operation{
				F: event["f"].(string), Key: event["key"], Value: event["value"], Type: "info", Index: event["index"].(int),
			})
		} else if position, isRunning := running[process]; isRunning {
			delete(running, process)
			operations[position].complete(event)
		}
	}
	return operations
}

func (o *Operation) complete(event object) {
	o.Type = event["type"].(string)
	cause, _ := event["error"].([]any)
	switch {
	case o.OK():
		o.Result = event["value"]
	case o.Type == "fail" && len(cause) > 0 && cause[0] == "refused":
		o.Type = "refused"
		o.Result = true
		if len(cause) > 1 {
			o.Result = cause[1]
		}
	}
}
