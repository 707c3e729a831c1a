// A whole test of a seat-booking service: its model, its generator and its client. Each key is one show.
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"math/rand"
	"net"
	"net/http"
	"time"

	"client/internal/elenchus"
)

const seats = 6

// show has the booking of each guest.
type show map[int]booking

type booking struct {
	id     int // The id is 0 until a reply reveals it.
	status string
}

// step reports whether the result is possible, and returns the next state.
func step(state show, op elenchus.Operation) (bool, show) {
	next := maps.Clone(state)
	switch op.F {
	case "reserve":
		if len(state) == seats {
			return op.Allows("sold-out"), state
		}
		id, isID := op.Result.(int)
		_, isTaken := state.guestWith(id)
		next[op.Value.(int)] = booking{id, "held"}
		return op.Unknown() || isID && !isTaken, next
	case "list":
		rows := op.Result.([]any)
		seen := show{}
		for _, row := range rows {
			fields := row.([]any)
			seen[fields[1].(int)] = booking{fields[0].(int), fields[2].(string)}
		}
		agrees := func(a, b booking) bool { return (a.id == 0 || a.id == b.id) && a.status == b.status }
		return len(rows) == len(state) && maps.EqualFunc(state, seen, agrees), seen
	}
	guest, exists := state.guestWith(op.Value.(int))
	if !exists {
		return op.Allows("unknown"), state
	}
	status := state[guest].status
	if op.F == "pay" {
		next[guest] = booking{op.Value.(int), "paid"}
		return op.Allows(map[string]string{"held": "paid", "paid": "already-paid"}[status]), next
	}
	delete(next, guest)
	return op.Allows(map[string]string{"held": "cancelled", "paid": "refunded"}[status]), next
}

func (s show) guestWith(id int) (guest int, exists bool) {
	for guest, booking := range s {
		if booking.id == id {
			return guest, true
		}
	}
	return 0, false
}

// generate chooses the next operation. pay and cancel use an id that reserve has returned.
func generate(random *rand.Rand, earlier []elenchus.Operation) (string, any) {
	var ids []int
	for _, op := range earlier {
		if id, isID := op.Result.(int); op.F == "reserve" && op.OK() && isID {
			ids = append(ids, id)
		}
	}
	switch f := []string{"reserve", "list", "pay", "cancel"}[random.Intn(4)]; {
	case f == "list":
		return f, nil
	case f == "reserve" || len(ids) == 0:
		return "reserve", len(earlier)
	default:
		return f, ids[len(ids)-1-random.Intn(min(len(ids), seats))]
	}
}

type client struct {
	http *http.Client
	url  string
}

func open(_ context.Context, node elenchus.Node) (*client, error) {
	// With its own transport, each client has its own connection.
	return &client{&http.Client{Transport: &http.Transport{}, Timeout: 3 * time.Second}, "http://" + node.Address()}, nil
}

func (c *client) Close() { c.http.CloseIdleConnections() }

func (c *client) Reserve(_ context.Context, r *elenchus.Request) (any, error) {
	return c.post("reserve", r)
}
func (c *client) Pay(_ context.Context, r *elenchus.Request) (any, error) { return c.post("pay", r) }
func (c *client) Cancel(_ context.Context, r *elenchus.Request) (any, error) {
	return c.post("cancel", r)
}
func (c *client) List(_ context.Context, r *elenchus.Request) (any, error) { return c.post("list", r) }

// post sends an operation. Any error makes it indeterminate, unless it is marked as Failed.
func (c *client) post(f string, request *elenchus.Request) (any, error) {
	body, _ := json.Marshal([]any{f, request.Key, request.Value})
	response, err := c.http.Post(c.url, "application/json", bytes.NewReader(body))
	if cause := new(net.OpError); errors.As(err, &cause) && cause.Op == "dial" {
		return nil, elenchus.Failed(err)
	} else if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}
	var result json.RawMessage
	err = json.NewDecoder(response.Body).Decode(&result)
	return result, err
}

func main() {
	elenchus.ServeModel(elenchus.NewModel(show{}, step))
	elenchus.ServeGenerator(generate, elenchus.Call{F: "list"})
	elenchus.Serve(open)
}
