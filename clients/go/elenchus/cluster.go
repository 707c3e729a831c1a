package elenchus

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

const (
	trialVariable = "ELENCHUS_TRIAL_DIR"
	// holdCluster prints the environment and an empty entry, and then waits for the end of its
	// input. The input also ends if the tests are killed.
	holdCluster   = `env -0; printf "\0"; read _; exit 0`
	leaderTimeout = 30 * time.Second
	leaderPoll    = 100 * time.Millisecond
)

// TB is the part of testing.TB that a [Cluster] uses.
type TB interface {
	Helper()
	Cleanup(func())
	Errorf(format string, arguments ...any)
	Fatalf(format string, arguments ...any)
}

// Cluster is a running cluster for one test. Its methods end that test if they fail, so call them
// from the test's own goroutine.
type Cluster struct {
	// Env is the whole environment for an application, with variables such as DATABASE_URL.
	Env map[string]string
	// Nodes has all nodes, with the addresses at which the test reaches them.
	Nodes []Node

	t TB
}

// clusterStatus is what `elenchus fault --json` prints.
type clusterStatus struct {
	Nodes []Node
	// Leaders is nil if the campaign has no leader probe.
	Leaders []string
}

// StartCluster starts a cluster, and stops it when the test ends. The arguments are those of
// `elenchus up`, such as "--system", "etcd".
//
// Under `elenchus test -- COMMAND` or `elenchus up -- COMMAND`, it ignores them and attaches to
// that cluster, which keeps running.
func StartCluster(t TB, arguments ...string) *Cluster {
	t.Helper()
	entries := os.Environ()
	if os.Getenv(trialVariable) == "" {
		entries = runUp(t, arguments)
	}
	cluster := &Cluster{Env: map[string]string{}, t: t}
	for _, entry := range entries {
		name, value, _ := strings.Cut(entry, "=")
		cluster.Env[name] = value
	}
	for _, node := range cluster.status().Nodes {
		node.IP = forwardingHost(node)
		cluster.Nodes = append(cluster.Nodes, node)
	}
	return cluster
}

// Leader waits up to 30 seconds until exactly one node says that it leads. Pass an isolated leader,
// which may still say so.
func (c *Cluster) Leader(otherThan ...Node) Node {
	c.t.Helper()
	candidates := slices.DeleteFunc(slices.Clone(c.Nodes), func(node Node) bool {
		return slices.Contains(nodeNames(otherThan), node.Name)
	})
	deadline := time.Now().Add(leaderTimeout)
	for {
		names := c.status().Leaders
		if names == nil {
			c.t.Fatalf("the campaign has no leader probe; add `leader` to its [cluster] table")
		}
		leaders := slices.DeleteFunc(slices.Clone(candidates), func(node Node) bool {
			return !slices.Contains(names, node.Name)
		})
		if len(leaders) == 1 {
			return leaders[0]
		}
		if time.Now().After(deadline) {
			c.t.Fatalf("no single leader among %v after %v (leaders: %v); see the logs in %s",
				nodeNames(candidates), leaderTimeout, names, c.Env[trialVariable])
		}
		time.Sleep(leaderPoll)
	}
}

// Fault injects a fault in the words of `elenchus fault`, and returns once it is in force. It lasts
// until it is healed or the test ends.
func (c *Cluster) Fault(words ...string) *Fault {
	c.t.Helper()
	var injected struct{ ID int }
	if err := c.request(&injected, append([]string{"--"}, words...)...); err != nil {
		c.t.Fatalf("%v", err)
	}
	fault := &Fault{cluster: c, id: injected.ID}
	// Cleanups run in reverse order, so this one runs before the cluster stops.
	c.t.Cleanup(fault.Heal)
	return fault
}

// Partition cuts a node off from the other nodes. The test still reaches it.
func (c *Cluster) Partition(node Node) *Fault {
	c.t.Helper()
	return c.Fault("partition", node.Name)
}

// Kill kills a node. Healing restarts it.
func (c *Cluster) Kill(node Node) *Fault {
	c.t.Helper()
	return c.Fault("kill", node.Name)
}

// Pause pauses a node. Healing resumes it.
func (c *Cluster) Pause(node Node) *Fault {
	c.t.Helper()
	return c.Fault("pause", node.Name)
}

// Fault is a fault that [Cluster.Fault] has injected.
type Fault struct {
	cluster  *Cluster
	id       int
	isHealed atomic.Bool
}

// Heal heals the fault, once. It marks the test as failed if the fault never hit, or if a node does
// not come back.
func (f *Fault) Heal() {
	f.cluster.t.Helper()
	if f.isHealed.Swap(true) {
		return
	}
	if err := f.cluster.request(&struct{}{}, "heal", strconv.Itoa(f.id)); err != nil {
		f.cluster.t.Errorf("%v", err)
	}
}

func (c *Cluster) status() clusterStatus {
	c.t.Helper()
	var status clusterStatus
	if err := c.request(&status); err != nil {
		c.t.Fatalf("%v", err)
	}
	return status
}

// request runs `elenchus fault`, and decodes its JSON into answer.
func (c *Cluster) request(answer any, words ...string) error {
	command, messages := elenchusCommand("fault", "--trial", c.Env[trialVariable], "--json")
	command.Args = append(command.Args, words...)
	output, err := command.Output()
	if err != nil {
		return commandError("fault", err, messages)
	}
	return json.Unmarshal(output, answer)
}

// runUp keeps `elenchus up` running until the test ends, and returns the environment of its command.
func runUp(t TB, arguments []string) []string {
	t.Helper()
	command, messages := elenchusCommand("up")
	command.Args = append(command.Args, arguments...)
	command.Args = append(command.Args, "--", "sh", "-c", holdCluster)
	input, inputErr := command.StdinPipe()
	output, outputErr := command.StdoutPipe()
	if err := errors.Join(inputErr, outputErr); err != nil {
		t.Fatalf("cannot make the pipes for `elenchus up`: %v", err)
	}
	if err := command.Start(); err != nil {
		t.Fatalf("%v", commandError("up", err, messages))
	}
	stop := func() error {
		input.Close()
		return command.Wait()
	}
	entries, err := readEnvironment(output)
	if err != nil {
		stop()
		t.Fatalf("`elenchus up` ended before the cluster was ready (%v):\n%s", command.ProcessState, messages)
	}
	t.Cleanup(func() {
		t.Helper()
		if err := stop(); err != nil {
			t.Errorf("%v", commandError("up", err, messages))
		}
	})
	return entries
}

// readEnvironment reads up to the empty entry.
func readEnvironment(output io.Reader) ([]string, error) {
	reader := bufio.NewReader(output)
	var entries []string
	for {
		entry, err := reader.ReadString(0)
		if err != nil {
			return nil, err
		}
		if entry == "\x00" {
			return entries, nil
		}
		entries = append(entries, strings.TrimSuffix(entry, "\x00"))
	}
}

// elenchusCommand also returns the buffer that has the command's standard error once it has ended.
func elenchusCommand(arguments ...string) (*exec.Cmd, *bytes.Buffer) {
	program := os.Getenv("ELENCHUS")
	if program == "" {
		program = "elenchus"
	}
	messages := &bytes.Buffer{}
	command := exec.Command(program, arguments...)
	command.Stderr = messages
	return command, messages
}

func commandError(subcommand string, err error, messages *bytes.Buffer) error {
	if _, ok := errors.AsType[*exec.ExitError](err); !ok {
		return fmt.Errorf("%w; put elenchus in PATH, or set ELENCHUS to its path", err)
	}
	return fmt.Errorf("`elenchus %s` failed (%w):\n%s", subcommand, err, bytes.TrimSpace(messages.Bytes()))
}

// forwardingHost returns the one host that has all forwarded ports of a node.
func forwardingHost(node Node) string {
	for _, address := range node.Addresses {
		return address[:strings.LastIndex(address, ":")]
	}
	return ""
}

func nodeNames(nodes []Node) []string {
	var names []string
	for _, node := range nodes {
		names = append(names, node.Name)
	}
	return names
}
