// etcd through its official driver.
package main

import (
	"context"
	"os"
	"slices"

	"client/internal/elenchus"
	etcd "go.etcd.io/etcd/client/v3"
)

type client struct{ driver *etcd.Client }

func main() {
	elenchus.Serve(func(_ context.Context, node elenchus.Node) (*client, error) {
		driver, err := etcd.NewFromURL(node.Address())
		return &client{driver}, err
	})
}

func (c *client) Close() error { return c.driver.Close() }

func (c *client) Get(ctx context.Context, key string) (string, error) {
	var options []etcd.OpOption
	if slices.Contains(os.Args, "--stale-reads") {
		options = append(options, etcd.WithSerializable())
	}
	reply, err := c.driver.Get(ctx, key, options...)
	if err != nil || len(reply.Kvs) == 0 {
		return "", err
	}
	return string(reply.Kvs[0].Value), nil
}

func (c *client) Put(ctx context.Context, key, value string) error {
	_, err := c.driver.Put(ctx, key, value)
	return err
}
