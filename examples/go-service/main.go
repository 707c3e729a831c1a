// Command go-service is a replicated key-value store with a fixed leader.
// Followers copy the leader's log, and forward all requests but peeks to it.
//
// The variable DEFECT lists the bugs to switch on, with commas. Each needs the audit or a certain fault.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

var defects = strings.Split(os.Getenv("DEFECT"), ",")

func has(defect string) bool {
	return slices.Contains(defects, defect)
}

// Each image has a binary of its own release: go build -ldflags "-X main.builtAs=2". Local nodes use the flag.
var builtAs = "1"

var builtRelease, _ = strconv.Atoi(builtAs)
var release = flag.Int("release", builtRelease, "the release to behave as")

// How long a node still serves after SIGTERM, so that load balancers can notice.
const drainTime = 200 * time.Millisecond

func main() {
	listen := flag.String("listen", "127.0.0.1:7000", "address of this node")
	leader := flag.String("leader", "127.0.0.1:7000", "address of the leader")
	data := flag.String("data", ".", "data directory")
	check := flag.Bool("check", false, "verify the data directory, and exit")
	flag.Parse()

	path := filepath.Join(*data, "log")
	if *check {
		if err := verifyLog(path); err != nil {
			log.Fatal(err)
		}
		return
	}
	store, err := openStore(path, *listen == *leader)
	if err != nil {
		log.Fatalf("cannot replay the log: %v", err)
	}
	if !store.leads {
		go follow(store, *leader)
	}
	go store.defragmentRegularly()
	server := &http.Server{Addr: *listen, Handler: routes(store, *leader)}
	go shutDownOnSignal(server, store)
	if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		log.Fatal(err)
	}
}

func shutDownOnSignal(server *http.Server, s *store) {
	signalled, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer cancel()
	<-signalled.Done()
	if has("early-close") {
		s.file.Close()
	}
	if has("stuck-shutdown") {
		select {}
	}
	time.Sleep(drainTime)
	server.Close()
}
