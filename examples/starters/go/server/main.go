// A stand-in for your server: server IP PORT [--stale-reads]. It answers with the key's old value.
package main

import (
	"bufio"
	"fmt"
	"log"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
)

var (
	values = map[string]string{}
	lock   sync.Mutex
)

func main() {
	listener, err := net.Listen("tcp", net.JoinHostPort(os.Args[1], os.Args[2]))
	for err == nil {
		var socket net.Conn
		if socket, err = listener.Accept(); err == nil {
			go serve(socket)
		}
	}
	log.Fatal(err)
}

func serve(socket net.Conn) {
	defer socket.Close()
	cache := map[string]string{}
	for lines := bufio.NewScanner(socket); lines.Scan(); {
		fields := strings.Split(lines.Text(), "\t")
		op, key, value, expected := fields[0], fields[1], fields[2], fields[3]
		lock.Lock()
		old := values[key]
		if op == "put" || op == "cas" && old == expected {
			values[key] = value
		}
		lock.Unlock()
		if op == "get" && slices.Contains(os.Args, "--stale-reads") {
			if cached, found := cache[key]; found {
				old = cached
			}
			cache[key] = old
		}
		fmt.Fprintln(socket, old)
	}
}
