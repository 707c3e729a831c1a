package elenchus

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"reflect"
	"runtime/debug"
	"sort"
	"time"
)

const (
	// Elenchus sends one request at a time, so this is never reached.
	inboxSize   = 64
	exitTimeMax = time.Second
)

var errNotOpen = Failed(errors.New("the connection is not open"))

// Serve serves requests until standard input ends. It calls open for each connection, which has its
// own goroutine. From now on, [os.Stdout] goes to the log. Serve returns at once if Elenchus wants
// another part of the program, such as its model.
func Serve[C any](open func(ctx context.Context, node Node) (C, error)) {
	if os.Getenv(partVariable) != "" {
		return
	}
	methods, err := methodsOf(reflect.TypeFor[C]())
	if err != nil {
		log.Fatal(err)
	}
	s := &server{
		open:        func(ctx context.Context, node Node) (any, error) { return open(ctx, node) },
		methods:     methods,
		output:      takeOutput(),
		connections: map[uint64]*connection{},
	}
	s.greet()
	for input := bufio.NewReader(os.Stdin); ; {
		line, err := input.ReadBytes('\n')
		if err != nil {
			break
		}
		s.dispatch(line)
	}
	s.closeAll()
}

type object = map[string]any

type server struct {
	open        func(context.Context, Node) (any, error)
	methods     map[string]method
	output      *os.File
	connections map[uint64]*connection
}

// write begins a new line, in case a logger that has kept os.Stdout is in the middle of one.
func (s *server) write(fields object) error {
	line, err := json.Marshal(fields)
	if err == nil {
		_, err = fmt.Fprintf(s.output, "\n%s\n", line)
	}
	return err
}

func (s *server) greet() {
	requests := []string{}
	for request := range s.methods {
		requests = append(requests, request)
	}
	sort.Strings(requests)
	if err := s.write(object{"multiplex": true, "requests": requests}); err != nil {
		log.Fatal(err)
	}
}

func (s *server) respond(m *message, outcome object) {
	outcome["id"] = m.ID
	outcome["connection"] = m.Connection
	if err := s.write(outcome); err != nil {
		// If this fails too, Elenchus is gone and the input ends.
		_ = s.write(object{"id": m.ID, "connection": m.Connection, "info": "the result is not JSON: " + err.Error()})
	}
}

func (s *server) dispatch(line []byte) {
	m := &message{line: line}
	if json.Unmarshal(line, m) != nil {
		log.Printf("not a request: %q", line)
		return
	}
	if m.Op == "open" {
		ctx, cancel := context.WithCancel(context.Background())
		m.Connection = m.ID
		s.connections[m.ID] = &connection{server: s, cancel: cancel, inbox: make(chan *message, inboxSize), done: make(chan struct{})}
		go s.connections[m.ID].serve(ctx)
	}
	switch c := s.connections[m.Connection]; {
	case c == nil:
		s.respond(m, object{"fail": errNotOpen.Error()})
	case m.Op == "close":
		delete(s.connections, m.Connection)
		s.respond(m, object{"ok": nil})
		c.cancel()
		close(c.inbox)
	default:
		c.inbox <- m
	}
}

func (s *server) closeAll() {
	ctx, cancel := context.WithTimeout(context.Background(), exitTimeMax)
	defer cancel()
	for _, c := range s.connections {
		close(c.inbox)
	}
	for _, c := range s.connections {
		select {
		case <-c.done:
		case <-ctx.Done():
		}
	}
}

type connection struct {
	server *server
	client any
	cancel context.CancelFunc
	inbox  chan *message
	done   chan struct{}
}

func (c *connection) serve(ctx context.Context) {
	defer close(c.done)
	for m := range c.inbox {
		c.server.respond(m, c.outcome(ctx, m))
	}
	if err := c.close(); err != nil {
		log.Print("close: ", err)
	}
}

func (c *connection) close() (err error) {
	defer recoverInto(&err)
	switch client := c.client.(type) {
	case io.Closer:
		return client.Close()
	case interface{ Close() }:
		client.Close()
	}
	return nil
}

func (c *connection) outcome(ctx context.Context, m *message) object {
	result, err := c.execute(ctx, m)
	survivor, maySurvive := c.client.(Survivor)
	var refused *refusal
	switch {
	case err == nil && m.answeredBy != "":
		return object{"ok": result, "answered_by": m.answeredBy}
	case err == nil:
		return object{"ok": result}
	case c.client == nil || errors.As(err, &failure{}):
		return object{"fail": err.Error()}
	case errors.As(err, &refused):
		return object{"refused": refused.found}
	case maySurvive && survivor.SurvivesInfo():
		return object{"info": err.Error(), "survives": true}
	default:
		return object{"info": err.Error()}
	}
}

func (c *connection) execute(ctx context.Context, m *message) (result any, err error) {
	defer recoverInto(&err)
	switch call := c.server.methods[m.Op]; {
	case m.Op == "open":
		client, err := c.server.open(ctx, m.Node)
		if err == nil {
			c.client = client
		}
		return nil, err
	case c.client == nil:
		return nil, errNotOpen
	case call == nil:
		return nil, Failed(fmt.Errorf("the client does not implement `%s`", m.Op))
	default:
		return call(ctx, c.client, m)
	}
}

func recoverInto(err *error) {
	if cause := recover(); cause != nil {
		*err = fmt.Errorf("the client panicked: %v", cause)
		log.Printf("%v\n%s", *err, debug.Stack())
	}
}
