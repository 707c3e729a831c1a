// A stand-in for your server: server IP PORT [--stale-list] [--double-reserve]. It books seats over HTTP.
package main

import (
	"encoding/json"
	"log"
	"net"
	"net/http"
	"os"
	"slices"
	"sync"
)

const seats = 6

type booking struct {
	id, guest int
	status    string
}

var (
	shows  = map[string][]booking{}
	lastID = 1000
	// cachedLists has the first list of each connection and show.
	cachedLists = map[[2]string]any{}
	lock        sync.Mutex
)

func main() {
	log.Fatal(http.ListenAndServe(net.JoinHostPort(os.Args[1], os.Args[2]), http.HandlerFunc(handle)))
}

func handle(response http.ResponseWriter, request *http.Request) {
	var op, show string
	var argument int
	if err := json.NewDecoder(request.Body).Decode(&[]any{&op, &show, &argument}); err != nil {
		http.Error(response, err.Error(), http.StatusBadRequest)
		return
	}
	lock.Lock()
	reply := execute(op, show, argument)
	if op == "reserve" && argument%10 == 9 && slices.Contains(os.Args, "--double-reserve") {
		execute(op, show, argument)
	}
	if op == "list" && slices.Contains(os.Args, "--stale-list") {
		key := [2]string{request.RemoteAddr, show}
		if cachedLists[key] == nil {
			cachedLists[key] = reply
		}
		reply = cachedLists[key]
	}
	lock.Unlock()
	// This fails only if the client has hung up.
	_ = json.NewEncoder(response).Encode(reply)
}

func execute(op, show string, argument int) any {
	bookings := shows[show]
	switch op {
	case "list":
		rows := [][]any{}
		for _, booking := range bookings {
			rows = append(rows, []any{booking.id, booking.guest, booking.status})
		}
		return rows
	case "reserve":
		if len(bookings) == seats {
			return "sold-out"
		}
		lastID++
		shows[show] = append(bookings, booking{lastID, argument, "held"})
		return lastID
	}
	index := slices.IndexFunc(bookings, func(b booking) bool { return b.id == argument })
	if index < 0 {
		return "unknown"
	}
	status := bookings[index].status
	if op == "cancel" {
		shows[show] = slices.Delete(bookings, index, index+1)
		return map[string]string{"held": "cancelled", "paid": "refunded"}[status]
	}
	bookings[index].status = "paid"
	return map[string]string{"held": "paid", "paid": "already-paid"}[status]
}
