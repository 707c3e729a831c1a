package settings

import (
	"errors"
	"testing"

	"settings/internal/elenchus"
)

func TestIsolatedLeaderReturnsNoStaleValue(t *testing.T) {
	cluster := elenchus.StartCluster(t, "--system", "etcd")
	oldLeader := cluster.Leader()
	if err := Put(oldLeader.Address(), "colour", "red"); err != nil {
		t.Fatal(err)
	}
	if colour, err := Get(oldLeader.Address(), "colour"); colour != "red" {
		t.Fatalf("the leader returned %q, %v; want red", colour, err)
	}

	cluster.Partition(oldLeader) // It is healed when the test ends.
	newLeader := cluster.Leader(oldLeader)
	if err := Put(newLeader.Address(), "colour", "blue"); err != nil {
		t.Fatal(err)
	}
	if colour, err := Get(oldLeader.Address(), "colour"); !errors.Is(err, ErrUnavailable) {
		t.Errorf("the isolated leader returned %q, %v; want ErrUnavailable", colour, err)
	}
}
