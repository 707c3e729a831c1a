// A client for ./server. Replace the socket with your driver; internal/elenchus/client.go lists the
// other methods.
package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"client/internal/elenchus"
)

const timeout = 2 * time.Second

type client struct {
	socket  net.Conn
	replies *bufio.Reader
}

func main() { elenchus.Serve(open) }

func open(_ context.Context, node elenchus.Node) (*client, error) {
	socket, err := net.DialTimeout("tcp", node.Address(), timeout)
	return &client{socket, bufio.NewReader(socket)}, err
}

func (c *client) Close() error { return c.socket.Close() }

func (c *client) Get(_ context.Context, key string) (string, error) {
	return c.call("get", key, "", "")
}

func (c *client) Put(_ context.Context, key, value string) error {
	_, err := c.call("put", key, value, "")
	return err
}

func (c *client) CAS(_ context.Context, key, expected, value string) (bool, error) {
	old, err := c.call("cas", key, value, expected)
	return old == expected, err
}

func (c *client) Delete(ctx context.Context, key string) error { return c.Put(ctx, key, "") }

func (c *client) call(fields ...string) (string, error) {
	if err := c.socket.SetDeadline(time.Now().Add(timeout)); err != nil {
		return "", err
	}
	if _, err := fmt.Fprintln(c.socket, strings.Join(fields, "\t")); err != nil {
		return "", err
	}
	reply, err := c.replies.ReadString('\n')
	return strings.TrimSuffix(reply, "\n"), err
}
