// Package settings is the application under test. It keeps settings in etcd, through etcd's JSON
// gateway.
package settings

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"time"
)

const (
	readTimeout  = 2 * time.Second
	writeTimeout = 10 * time.Second
)

// ErrUnavailable means that the node cannot answer now.
var ErrUnavailable = errors.New("the node is unavailable")

// Put changes a setting through the node at this address.
func Put(address, name, value string) error {
	// Byte slices are encoded as base64, which the gateway expects.
	request := map[string]any{"key": []byte(name), "value": []byte(value)}
	return post("http://"+address+"/v3/kv/put", request, &struct{}{}, writeTimeout)
}

// Get reads a setting from the node at this address. It returns "" if the setting is not set.
func Get(address, name string) (string, error) {
	// This is the defect: a node answers a serializable read from its own copy, which may be stale.
	isSerializable := os.Getenv("SERIALIZABLE_READS") == "1"
	request := map[string]any{"key": []byte(name), "serializable": isSerializable}
	var reply struct{ KVs []struct{ Value []byte } }
	if err := post("http://"+address+"/v3/kv/range", request, &reply, readTimeout); err != nil {
		return "", err
	}
	if len(reply.KVs) == 0 {
		return "", nil
	}
	return string(reply.KVs[0].Value), nil
}

func post(url string, request, reply any, timeout time.Duration) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	client := http.Client{Timeout: timeout}
	response, err := client.Post(url, "application/json", bytes.NewReader(body))
	if os.IsTimeout(err) {
		return ErrUnavailable
	}
	if err != nil {
		return err
	}
	defer response.Body.Close()
	switch response.StatusCode {
	case http.StatusOK:
		return json.NewDecoder(response.Body).Decode(reply)
	case http.StatusServiceUnavailable:
		return ErrUnavailable
	default:
		return fmt.Errorf("etcd answered with status %s", response.Status)
	}
}
