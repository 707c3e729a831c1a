// Failures whose wording says nothing about their causes, or misleads.
package shop

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/redis/go-redis/v9"
)

// noError fails as testify does: the test gets only a text.
func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(fmt.Sprintf("Received unexpected error:\n%+v", err))
	}
}

// counter is an SQL driver that hides the errors of its socket, as that of MySQL does.
type counter struct {
	driver.Conn
	client *redis.Client
}

func (c counter) Connect(context.Context) (driver.Conn, error) { return c, nil }
func (c counter) Driver() driver.Driver                        { return nil }
func (c counter) Close() error                                 { return nil }

func (c counter) ExecContext(ctx context.Context, key string, _ []driver.NamedValue) (driver.Result, error) {
	if _, err := Count(ctx, c.client, key); err != nil {
		return nil, errors.New("no luck")
	}
	return driver.ResultNoRows, nil
}

func TestHiddenSocket(t *testing.T) {
	db := sql.OpenDB(counter{client: open(t)})
	defer db.Close()
	if _, err := db.Exec("hidden"); err != nil {
		noError(t, fmt.Errorf("counting: %v", err))
	}
}

func TestBadConnection(t *testing.T) {
	noError(t, fmt.Errorf("counting: %v", driver.ErrBadConn))
}

func TestOwnError(t *testing.T) {
	noError(t, errors.New("the shop lost connection to its customers"))
}

func TestTextOfError(t *testing.T) {
	t.Fatal(driver.ErrBadConn.Error())
}

func TestServerError(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, _ *http.Request) {
		response.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer server.Close()
	response, err := server.Client().Get(server.URL)
	noError(t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		t.Fatal("the checkout has failed")
	}
}

func TestWrongAmount(t *testing.T) {
	t.Fatalf("timed out after a connection reset: the balance is %d, want %d", 503, 200)
}
