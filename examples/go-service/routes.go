package main

import (
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strconv"
	"time"
)

func routes(s *store, leader string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /peek/{key...}", s.serveRead)
	mux.HandleFunc("GET /digest", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, s.digest()) })
	mux.HandleFunc("GET /version", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "release", *release) })
	mux.HandleFunc("GET /members", s.serveMembers)
	if s.leads {
		mux.HandleFunc("POST /members/{address}/{change}", s.serveMemberChange)
		mux.HandleFunc("GET /keys/{key...}", s.serveRead)
		mux.HandleFunc("POST /keys/{key...}", s.serveWrite)
		mux.HandleFunc("GET /log/{from}", s.serveLog)
	} else {
		mux.Handle("/keys/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: leader}))
	}
	if has("race") {
		return withUnlockedCounter(mux)
	}
	return mux
}

func (s *store) serveRead(w http.ResponseWriter, r *http.Request) {
	if value, found := s.get(r.PathValue("key")); found {
		fmt.Fprintf(w, `{"value": %s}`, value)
	} else {
		w.WriteHeader(http.StatusNotFound)
	}
}

// serveWrite is a compare-and-set if the request has "from".
func (s *store) serveWrite(w http.ResponseWriter, r *http.Request) {
	var request struct{ From, To json.RawMessage }
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	from := string(request.From)
	matches := func(held string) bool { return from == "" || from == held || from == "null" && held == "" }
	if !s.set(r.PathValue("key"), string(request.To), matches) {
		w.WriteHeader(http.StatusConflict)
	}
}

func (s *store) serveLog(w http.ResponseWriter, r *http.Request) {
	from, err := strconv.ParseUint(r.PathValue("from"), 10, 31)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
	} else if err := json.NewEncoder(w).Encode(s.entriesFrom(int(from))); err != nil {
		log.Printf("cannot send the log: %v", err)
	}
}

func withUnlockedCounter(next http.Handler) http.Handler {
	requests := 0
	go func() {
		for range time.Tick(100 * time.Millisecond) {
			log.Printf("requests: %d", requests)
		}
	}()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(w, r)
		requests++
	})
}
