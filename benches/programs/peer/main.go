// Peer checks a history of seat bookings with Porcupine: peer FILE TIMEOUT. Its exit codes are those
// of `elenchus check`.
package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"strconv"
	"time"

	"github.com/anishathalye/porcupine"
	"programs/seats"
)

type event struct {
	Process, Key int
	Type, F      string
	Value        json.RawMessage
}

func main() {
	timeout := must(time.ParseDuration(os.Args[2]))
	partitions := read(must(os.ReadFile(os.Args[1])))
	model := porcupine.Model{
		Init:  seats.Init,
		Step:  seats.Step,
		Equal: seats.Equal,
		// Reading has already grouped the operations by key.
		Partition: func([]porcupine.Operation) [][]porcupine.Operation { return partitions },
	}
	result := porcupine.CheckOperationsTimeout(model, nil, timeout)
	fmt.Println(result)
	os.Exit(map[porcupine.CheckResult]int{porcupine.Ok: 0, porcupine.Illegal: 1, porcupine.Unknown: 2}[result])
}

// read returns the operations of each key, without those that failed and without indeterminate reads.
func read(file []byte) [][]porcupine.Operation {
	var partitions [][]porcupine.Operation
	running := map[int]porcupine.Operation{}
	var e event
	for position, line := range bytes.Split(bytes.TrimSpace(file), []byte("\n")) {
		check(json.Unmarshal(line, &e))
		if e.Type == "invoke" {
			input := seats.Input{F: e.F}
			if e.F != "list" {
				input.Argument = must(strconv.Atoi(string(e.Value)))
			}
			running[e.Process] = porcupine.Operation{Input: input, Call: int64(position)}
			continue
		}
		operation := running[e.Process]
		switch {
		case e.Type == "ok":
			operation.Output = output(e.Value)
			operation.Return = int64(position)
		case e.Type == "info" && e.F != "list":
			operation.Output = seats.Output{Unknown: true}
			operation.Return = math.MaxInt64
		default:
			continue
		}
		for len(partitions) <= e.Key {
			partitions = append(partitions, nil)
		}
		partitions[e.Key] = append(partitions[e.Key], operation)
	}
	return partitions
}

// output relies on the compact JSON of the benchmark, which is faster than decoding it a second time.
func output(value []byte) (out seats.Output) {
	switch value[0] {
	case '"':
		out.Reply = string(value[1 : len(value)-1])
	case '[':
		fields := bytes.Split(value, []byte(","))
		for ; len(fields) >= 3; fields = fields[3:] {
			out.Bookings = append(out.Bookings, seats.Booking{
				ID:     must(strconv.Atoi(string(bytes.TrimLeft(fields[0], "[")))),
				Guest:  must(strconv.Atoi(string(fields[1]))),
				IsPaid: bytes.HasPrefix(fields[2], []byte(`"paid"`)),
			})
		}
	default:
		out.ID = must(strconv.Atoi(string(value)))
	}
	return out
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(3)
	}
}
