// Command hashicorp-raft is a key-value store in memory, which sends every request through Raft.
//
// Usage: hashicorp-raft HTTP-ADDRESS RAFT-ADDRESS ALL-RAFT-ADDRESSES
package main

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A request is a read if it has no To, and a compare-and-set if it has From.
type request struct{ Key, From, To string }

func (r request) isRefused(held string) bool { return r.From != "" && r.From != held }

type machine struct {
	mu     sync.Mutex
	values map[string]string
	index  uint64
	// hash covers all entries that were applied.
	hash [sha256.Size]byte
}

func (m *machine) Apply(entry *raft.Log) any {
	var r request
	if err := json.Unmarshal(entry.Data, &r); err != nil {
		log.Panic(err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.index = entry.Index
	m.hash = sha256.Sum256(append(m.hash[:], entry.Data...))
	held := cmp.Or(m.values[r.Key], "null")
	if r.To != "" && !r.isRefused(held) {
		m.values[r.Key] = r.To
	}
	return held
}

func (m *machine) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.ErrUnsupported }
func (m *machine) Restore(io.ReadCloser) error         { return errors.ErrUnsupported }

func (m *machine) serveDigest(w http.ResponseWriter, _ *http.Request) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fmt.Fprintf(w, "%d %.8x\n", m.index, m.hash)
}

func startRaft(m *machine, address string, peers []string) (*raft.Raft, error) {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(address)
	config.LogLevel = "INFO"
	config.SnapshotInterval = 24 * time.Hour
	config.HeartbeatTimeout /= 5
	config.ElectionTimeout /= 5
	config.LeaderLeaseTimeout /= 5
	transport, err := raft.NewTCPTransport(address, nil, 3, time.Second, os.Stderr)
	if err != nil {
		return nil, err
	}
	var members raft.Configuration
	for _, peer := range peers {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(peer), Address: raft.ServerAddress(peer)})
	}
	store := raft.NewInmemStore()
	snapshots := raft.NewDiscardSnapshotStore()
	if err := raft.BootstrapCluster(config, store, store, snapshots, transport, members); err != nil {
		return nil, err
	}
	node, err := raft.NewRaft(config, m, store, store, snapshots, transport)
	if os.Getenv("NO_FAST_PATH") != "" {
		transport.SetHeartbeatHandler(nil)
	}
	return node, err
}

// serveKey forwards a request at most once to the leader, whose HTTP port is the same.
func serveKey(node *raft.Raft, w http.ResponseWriter, r *http.Request) {
	leader, _ := node.LeaderWithID()
	if leader != "" && node.State() != raft.Leader && r.Header.Get("X-Forwarded-For") == "" {
		host, _, _ := strings.Cut(string(leader), ":")
		_, port, _ := strings.Cut(r.Host, ":")
		httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: host + ":" + port}).ServeHTTP(w, r)
		return
	}
	var body struct{ From, To json.RawMessage }
	if err := json.NewDecoder(r.Body).Decode(&body); err != nil && r.Method != http.MethodGet {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	command := request{r.PathValue("key"), string(body.From), string(body.To)}
	data, _ := json.Marshal(command)
	switch applied := node.Apply(data, time.Second); {
	case applied.Error() != nil:
		http.Error(w, applied.Error().Error(), http.StatusInternalServerError)
	case command.isRefused(applied.Response().(string)):
		w.WriteHeader(http.StatusConflict)
	case command.To == "" && applied.Response() == "null":
		w.WriteHeader(http.StatusNotFound)
	default:
		fmt.Fprintf(w, `{"value": %s}`, applied.Response())
	}
}

func main() {
	m := &machine{values: map[string]string{}}
	node, err := startRaft(m, os.Args[2], strings.Split(os.Args[3], ","))
	if err != nil {
		log.Fatal(err)
	}
	http.HandleFunc("/keys/{key...}", func(w http.ResponseWriter, r *http.Request) { serveKey(node, w, r) })
	http.HandleFunc("/digest", m.serveDigest)
	http.HandleFunc("/state", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"state": %q}`, node.State()) })
	log.Fatal(http.ListenAndServe(os.Args[1], nil))
}
