// Command go-service is a replicated key-value store with a fixed leader.
// Followers copy the leader's log, and forward all requests but peeks to it.
//
// The variable DEFECT switches on one bug that no client can see.
package main

import (
	"flag"
	"log"
	"net/http"
	"os"
	"path/filepath"
)

var defect = os.Getenv("DEFECT")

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
	log.Fatal(http.ListenAndServe(*listen, routes(store, *leader)))
}
