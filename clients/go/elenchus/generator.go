package elenchus

import (
	"math/rand"
	"slices"
)

// Call is an operation to send: its function, and an argument that can be written as JSON.
type Call struct {
	F     string `json:"f"`
	Value any    `json:"value"`
}

// ServeGenerator serves a generator and exits. It returns at once if Elenchus wants another part of
// the program.
//
// generate returns the function and the argument of the next operation. earlier has the operations of
// the same key, oldest first, including those that still run. So len(earlier) is a value that the key
// has not seen. After healing, each final operation is sent to every node for every key.
func ServeGenerator(generate func(random *rand.Rand, earlier []Operation) (f string, value any), final ...Call) {
	greeting := object{"serves": "generator", "final": append([]Call{}, final...)}
	if isWanted(greeting) {
		newGeneratorServer(generate).run(greeting)
	}
}

type generatorServer struct {
	part
	generate func(*rand.Rand, []Operation) (string, any)
	earlier  map[any][]Operation
}

func newGeneratorServer(generate func(*rand.Rand, []Operation) (string, any)) *generatorServer {
	s := &generatorServer{generate: generate, earlier: map[any][]Operation{}}
	s.part.answer = s.next
	return s
}

func (s *generatorServer) next(line string, response []byte) []byte {
	request := parseJSON(line).(object)
	for _, item := range request["completed"].([]any) {
		completed := item.(object)
		operation := &s.earlier[completed["key"]][completed["number"].(int)]
		operation.Type = completed["type"].(string)
		operation.Result = completed["result"]
	}
	for _, key := range request["retired"].([]any) {
		delete(s.earlier, key)
	}
	key := request["key"]
	earlier := s.earlier[key]
	f, value := s.generate(rand.New(rand.NewSource(int64(request["seed"].(int)))), slices.Clone(earlier))
	if f == "" {
		stopf(`it returned an empty function; return a function and its argument, such as "list", nil`)
	}
	// Later calls see the argument as the model and the history do.
	sent := parseJSON(marshal(value))
	s.earlier[key] = append(earlier, Operation{F: f, Key: key, Value: sent, Type: "info", Index: len(earlier)})
	return append(response, marshal(Call{f, value})...)
}
