package main

import (
	"crypto/sha256"
	"fmt"
	"log"
	"maps"
	"os"
	"sync"
	"time"

	"github.com/antithesishq/antithesis-sdk-go/assert"
)

// Followers mishandle the first entry and every tenth after it, if a defect is on.
const defectPeriod = 10

type store struct {
	leads bool

	mu      sync.Mutex
	file    *os.File
	entries []entry
	values  map[string]string
}

func openStore(path string, leads bool) (*store, error) {
	entries, err := readLog(path)
	if err != nil {
		return nil, err
	}
	assert.Sometimes(len(entries) > 0, "a node replays its log", nil)
	s := &store{leads: leads, entries: entries, values: map[string]string{}}
	for _, e := range entries {
		if has("old-entries") && e.Release < *release {
			continue
		}
		s.values[e.Key] = e.Value
	}
	s.file, err = rewriteLog(path, entries)
	return s, err
}

// defragmentRegularly replaces the map by a copy, since a map never shrinks.
func (s *store) defragmentRegularly() {
	for range time.Tick(time.Second) {
		s.mu.Lock()
		values := maps.Clone(s.values)
		if has("unlocked-swap") {
			s.mu.Unlock()
			s.lockAndSwap(values)
		} else {
			s.values = values
			s.mu.Unlock()
		}
	}
}

func (s *store) lockAndSwap(values map[string]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values = values
}

func (s *store) get(key string) (string, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	value, found := s.values[key]
	return value, found
}

// set writes a value if the current one passes the test. That of an absent key is empty.
func (s *store) set(key, value string, test func(string) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !test(s.values[key]) {
		return false
	}
	e := entry{Index: len(s.entries), Key: key, Value: value, Release: *release}
	e.Checksum = e.sum()
	s.commit(e, e)
	return true
}

// replicate applies an entry of the leader.
func (s *store) replicate(e entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	strikes := func(name string) bool { return has(name) && e.Index%defectPeriod == 0 }
	stored := e
	switch {
	case strikes("diverge"):
		e.Key += "-misplaced"
	case strikes("bad-value"):
		stored.Key += "-misplaced"
		stored.Checksum = stored.sum()
	case strikes("bad-index"):
		stored.Index++
	case strikes("bad-checksum"):
		stored.Checksum++
	case strikes("assertion"):
		e.Index++
	}
	assert.Always(e.Index == len(s.entries), "entries are applied in order", map[string]any{"index": e.Index})
	s.commit(e, stored)
}

func (s *store) commit(e, stored entry) {
	if err := appendLog(s.file, stored); err != nil {
		// Nobody knows what the file holds now, so stopping is right.
		// The HTTP server would recover from a panic in this goroutine.
		go log.Panicf("cannot write the log: %v", err)
		select {}
	}
	s.entries = append(s.entries, e)
	s.values[e.Key] = e.Value
}

func (s *store) entriesFrom(index int) []entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.entries[min(index, len(s.entries)):]
}

// digest returns the position and a hash of the values.
func (s *store) digest() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Maps are printed in the order of their keys.
	return fmt.Sprintf("%d %.8x", len(s.entries), sha256.Sum256(fmt.Append(nil, s.values)))
}
