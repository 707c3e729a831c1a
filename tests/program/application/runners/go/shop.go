// Package shop is the application that the sample suite tests. Its client never retries.
package shop

import (
	"context"
	"fmt"
	"os"

	"github.com/redis/go-redis/v9"
)

// Connect returns a client of the server at REDIS_URL.
func Connect() (*redis.Client, error) {
	options, err := redis.ParseURL(os.Getenv("REDIS_URL"))
	if err != nil {
		return nil, err
	}
	options.MaxRetries = -1
	return redis.NewClient(options), nil
}

// Count adds one to a counter, and returns the total.
func Count(ctx context.Context, client *redis.Client, key string) (int64, error) {
	total, err := client.Incr(ctx, key).Result()
	if err != nil {
		return 0, fmt.Errorf("counting %s: %w", key, err)
	}
	return total, nil
}

// Price has a bug: it panics if the item has no price.
func Price(ctx context.Context, client *redis.Client, item string) string {
	prices := client.LRange(ctx, "prices:"+item, 0, -1).Val()
	return prices[0]
}
