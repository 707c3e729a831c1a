package elenchus

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// message has the fields of all requests.
type message struct {
	Node
	ID, Connection             uint64
	Op                         string
	Key, Value, From, To, Text json.RawMessage
	Requests                   []message
	TTL                        int64 `json:"ttl_ms"`
	Wait                       int64 `json:"wait_ms"`

	line       []byte
	answeredBy string
}

func (m *message) step() Step {
	// A request has at most one of the three.
	written := text(m.Value) + text(m.To) + text(m.Text)
	return Step{Op: m.Op, Key: text(m.Key), Value: written, Expected: text(m.From)}
}

func text(value json.RawMessage) string {
	var decoded string
	if len(value) == 0 || json.Unmarshal(value, &decoded) == nil {
		return decoded
	}
	return string(value)
}

// stored turns text back into the value that it was written as.
func stored(value string) any {
	if value == "" {
		return nil
	}
	if number, err := strconv.ParseInt(value, 10, 64); err == nil && strconv.FormatInt(number, 10) == value {
		return number
	}
	return value
}

type method func(ctx context.Context, client any, m *message) (any, error)

// standardMethod is the method of one of this package's interfaces.
type standardMethod struct {
	contract reflect.Type
	call     method
}

func standard[C any](call func(context.Context, C, *message) (any, error)) standardMethod {
	return standardMethod{reflect.TypeFor[C](), func(ctx context.Context, client any, m *message) (any, error) {
		result, err := call(ctx, client.(C), m)
		if refused, ok := errors.AsType[*refusal](err); ok {
			switch refused.found.(type) {
			case string, []byte:
				err = Refused(stored(fmt.Sprintf("%s", refused.found)))
			}
		}
		return result, err
	}}
}

var standardMethods = map[string]standardMethod{
	"get": standard(func(ctx context.Context, c Getter, m *message) (any, error) {
		value, err := c.Get(ctx, text(m.Key))
		return stored(value), err
	}),
	"put": standard(func(ctx context.Context, c Putter, m *message) (any, error) {
		return nil, c.Put(ctx, text(m.Key), text(m.Value))
	}),
	"cas": standard(func(ctx context.Context, c Swapper, m *message) (any, error) {
		swapped, err := c.CAS(ctx, text(m.Key), text(m.From), text(m.To))
		if err == nil && !swapped {
			err = ErrRefused
		}
		return nil, err
	}),
	"delete": standard(func(ctx context.Context, c Deleter, m *message) (any, error) {
		return nil, c.Delete(ctx, text(m.Key))
	}),
	"append": standard(func(ctx context.Context, c Appender, m *message) (any, error) {
		return nil, c.Append(ctx, text(m.Key), m.step().Value)
	}),
	"peek": standard(func(ctx context.Context, c Peeker, m *message) (any, error) {
		value, err := c.Peek(ctx, text(m.Key))
		return stored(value), err
	}),
	"txn": standard(func(ctx context.Context, c Transactor, m *message) (any, error) {
		steps := make([]Step, len(m.Requests))
		for i := range steps {
			steps[i] = m.Requests[i].step()
		}
		values, err := c.Txn(ctx, steps)
		results := make([]any, len(values))
		for i, value := range values {
			results[i] = stored(value)
		}
		return results, err
	}),
	"lock": standard(func(ctx context.Context, c Locker, m *message) (any, error) {
		token, err := c.Lock(ctx, text(m.Key), time.Duration(m.TTL)*time.Millisecond, time.Duration(m.Wait)*time.Millisecond)
		if token == 0 {
			return nil, err
		}
		return token, err
	}),
	"unlock": standard(func(ctx context.Context, c Unlocker, m *message) (any, error) {
		return nil, c.Unlock(ctx, text(m.Key))
	}),
	"leader":  standard(func(ctx context.Context, c LeaderProber, _ *message) (any, error) { return c.Leader(ctx) }),
	"digest":  standard(func(ctx context.Context, c Digester, _ *message) (any, error) { return c.Digest(ctx) }),
	"members": standard(func(ctx context.Context, c MemberLister, _ *message) (any, error) { return c.Members(ctx) }),
}

type handler = func(context.Context, *Request) (any, error)

func handlerMethod(index int) method {
	return func(ctx context.Context, client any, m *message) (any, error) {
		request := Request{Key: text(m.Key), Value: m.Value, Fields: m.line}
		result, err := reflect.ValueOf(client).Method(index).Interface().(handler)(ctx, &request)
		m.answeredBy = request.AnsweredBy
		return result, err
	}
}

var wordBoundary = regexp.MustCompile(`([a-z0-9])([A-Z])`)

// methodsOf finds the requests that a type implements. A near miss is an error, since the request
// would silently go untested.
func methodsOf(client reflect.Type) (map[string]method, error) {
	if client.Kind() != reflect.Pointer {
		return nil, fmt.Errorf("the function that opens a client must return a pointer, not %v", client)
	}
	methods := map[string]method{}
	for i := 0; i < client.NumMethod(); i++ {
		name := client.Method(i).Name
		request := strings.ToLower(wordBoundary.ReplaceAllString(name, "$1-$2"))
		known, isStandard := standardMethods[request]
		switch {
		case reflect.Zero(client).Method(i).Type() == reflect.TypeFor[handler]():
			methods[request] = handlerMethod(i)
		case isStandard && client.Implements(known.contract):
			methods[request] = known.call
		case isStandard:
			wanted := known.contract.Method(0)
			return nil, fmt.Errorf("the method %s must be %s %v; if it comes from an embedded field, give that field a name",
				name, wanted.Name, wanted.Type)
		}
	}
	return methods, nil
}
