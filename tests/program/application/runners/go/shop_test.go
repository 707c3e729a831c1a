// One test for each outcome. Run `go test`.
package shop

import (
	"context"
	"testing"

	"github.com/redis/go-redis/v9"
)

func open(t *testing.T) *redis.Client {
	t.Helper()
	client, err := Connect()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		client.Del(context.Background(), "fixture")
		client.Close()
	})
	if err := client.Set(t.Context(), "fixture", "open", 0).Err(); err != nil {
		t.Fatal(err)
	}
	return client
}

func TestPass(t *testing.T) {
	if _, err := Count(t.Context(), open(t), "visits"); err != nil {
		t.Fatal(err)
	}
}

func TestSkip(t *testing.T) {
	t.Skip("the shop is closed")
}

func TestAssertion(t *testing.T) {
	total, err := Count(t.Context(), open(t), "orders")
	if err != nil {
		t.Fatal(err)
	}
	if total != 0 {
		t.Errorf("the shop has %d orders", total)
	}
}

func TestLostConnection(t *testing.T) {
	if _, err := Count(t.Context(), open(t), "lost"); err != nil {
		t.Fatal(err)
	}
}

// This test is the last, because its panic ends the process.
func TestProgrammingError(t *testing.T) {
	if Price(t.Context(), open(t), "unknown") == "" {
		t.Error("the price is empty")
	}
}
