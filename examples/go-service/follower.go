package main

import (
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"time"
)

// The entry after which a follower crashes, if a defect says so.
const fatalEntry = 15

var peers = http.Client{Timeout: time.Second}

// follow copies the leader's log for as long as the process runs.
func follow(s *store, leader string) {
	interval := 20 * time.Millisecond
	if has("lag") {
		interval = 4 * time.Second
	}
	for range time.Tick(interval) {
		entries, err := fetch(leader, len(s.entriesFrom(0)))
		if err != nil {
			log.Printf("cannot reach the leader: %v", err)
			continue
		}
		for _, e := range entries {
			s.replicate(e)
			if e.Index == fatalEntry {
				compact(entries)
			}
		}
	}
}

func fetch(leader string, from int) (entries []entry, err error) {
	response, err := peers.Get(fmt.Sprintf("http://%s/log/%d", leader, from))
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	err = json.NewDecoder(response.Body).Decode(&entries)
	return entries, err
}

// compact stands for background work that seldom runs.
func compact(entries []entry) {
	switch {
	case has("panic"):
		log.Printf("compacted up to %d", entries[len(entries)].Index)
	case has("exit"):
		log.Fatalf("no snapshot covers entry %d", entries[0].Index)
	}
}
