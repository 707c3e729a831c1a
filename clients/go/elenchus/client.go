// Package elenchus turns a type with methods such as Get and Put into an Elenchus client.
//
// Implement the interfaces for the requests that your system has, and [io.Closer], and call [Serve].
// Values are text, and "" stands for an absent key. Send each write once: turn off the driver's
// retries, unless it promises that they are safe.
//
// Any error or panic makes a request indeterminate, except those of [Failed] and [Refused]. The
// context is cancelled when Elenchus gives up on the connection.
//
// A method of this form handles any other request, here read-log, and returns JSON:
//
//	ReadLog(ctx context.Context, request *elenchus.Request) (any, error)
//
// The same program may also call [ServeModel], [ServeGenerator] and [ServeCheck], in any order.
// Elenchus starts it once for each part, and the calls for the other parts then return at once.
//
// [StartCluster] gives your own tests a cluster, and faults on demand.
package elenchus

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Getter reads a key.
type Getter interface {
	Get(ctx context.Context, key string) (string, error)
}

// Putter sets a key.
type Putter interface {
	Put(ctx context.Context, key, value string) error
}

// Swapper sets a key if it has the expected value, and reports whether it had.
type Swapper interface {
	CAS(ctx context.Context, key, expected, value string) (bool, error)
}

// Deleter removes a key.
type Deleter interface {
	Delete(ctx context.Context, key string) error
}

// Appender adds text to the end of a key's value.
type Appender interface {
	Append(ctx context.Context, key, text string) error
}

// Peeker reads the node's own copy of a key, even if it is stale.
type Peeker interface {
	Peek(ctx context.Context, key string) (string, error)
}

// Transactor executes all steps atomically, and returns one result for each. If a cas fails, it
// returns [ErrRefused].
type Transactor interface {
	Txn(ctx context.Context, steps []Step) ([]string, error)
}

// Locker acquires a lock and keeps its lease alive. It returns a positive fencing token, or 0.
type Locker interface {
	Lock(ctx context.Context, key string, ttl, wait time.Duration) (int64, error)
}

// Unlocker releases the lock.
type Unlocker interface {
	Unlock(ctx context.Context, key string) error
}

// LeaderProber reports whether the node is the leader.
type LeaderProber interface {
	Leader(ctx context.Context) (bool, error)
}

// Digester returns the position and a hash of the node's own copy, such as "17 9f2c".
type Digester interface {
	Digest(ctx context.Context) (string, error)
}

// MemberLister returns the members that the node knows.
type MemberLister interface {
	Members(ctx context.Context) ([]string, error)
}

// Survivor reports whether to keep the client after an error. Its driver must then never mix up replies.
type Survivor interface {
	SurvivesInfo() bool
}

// Node is the node that a client connects to.
type Node struct {
	Name string `json:"node"`
	IP   string
	// Addresses has host:port for each port of the campaign.
	Addresses map[string]string
	Process   int
}

// Address returns host:port of the port named client.
func (n Node) Address() string { return n.Addresses["client"] }

// Port returns the number of that port, or 0 if there is none.
func (n Node) Port() int {
	port, _ := strconv.Atoi(n.Address()[strings.LastIndex(n.Address(), ":")+1:])
	return port
}

// Step is a get, put, cas, append or delete in a transaction. Value is what it writes.
type Step struct{ Op, Key, Value, Expected string }

// Request is a request as JSON.
type Request struct {
	Key   string
	Value json.RawMessage
	// Fields is the whole request.
	Fields json.RawMessage
	// AnsweredBy may be set to the node whose data the method returns.
	AnsweredBy string
}

// Failed marks an error as definite: the request has had no effect, and never will. A timeout does
// not prove that. Failed(nil) is nil.
func Failed(err error) error {
	if err == nil {
		return nil
	}
	return failure{err}
}

// Refused says that the store has refused the request, because it found this value.
func Refused(found any) error { return &refusal{found} }

// ErrRefused is a refusal of a store that does not say what it found.
var ErrRefused = Refused(true)

type failure struct{ error }

func (f failure) Unwrap() error { return f.error }

type refusal struct{ found any }

func (r *refusal) Error() string { return fmt.Sprint("refused: ", r.found) }
