package elenchus

import (
	"fmt"
	"log"
	"os"
	"reflect"
	"runtime/debug"
	"strconv"
)

// Model is a sequential specification. [NewModel] makes one from a typed step function. The fields
// take the functions of a Porcupine model unchanged, and Decode makes their inputs and outputs.
//
// A state is any value without cycles, functions or channels. States are compared by their contents,
// including unexported fields, so a model must not depend on their addresses.
type Model struct {
	// Init returns the initial state of each key.
	Init func() any
	// InitAll replaces Init if a key can begin in several states.
	InitAll func() []any
	// Step reports whether the output is possible in the state, and returns the next state. It must not
	// change its arguments. For an indeterminate operation, it returns the state after the effect.
	Step func(state, input, output any) (bool, any)
	// StepAll replaces Step if several states can follow. It returns none for an impossible output.
	StepAll func(state, input, output any) []any

	// Decode is called once for each operation. By default, the input is the [Operation], and the
	// output is its Result. For Decode, the Result of an indeterminate operation is its Partial.
	Decode func(operation Operation) (input, output any, err error)
	// Key names independent objects with a string or a number, in place of the history's keys. It is
	// optional, and replaces Porcupine's Partition.
	Key func(input any) any
	// Equal is needed only if states with different contents can be equivalent, such as two slices
	// that hold one set. As in Porcupine, it compares states that the same operations have led to.
	Equal func(a, b any) bool

	// DescribeOperation and DescribeState are optional, and give the text for reports.
	DescribeOperation func(input, output any) string
	DescribeState     func(state any) string
}

// NewModel returns the model with this initial state and this step function. The function reports
// whether the operation's result is possible in the state, and returns the next state. It must not
// change its arguments.
func NewModel[S any](initial S, step func(state S, operation Operation) (bool, S)) Model {
	return Model{
		Init: func() any { return initial },
		Step: func(state, input, _ any) (bool, any) {
			// The assertion fails only for nil, which is then the right value of S.
			typed, _ := state.(S)
			isPossible, next := step(typed, input.(Operation))
			if !isPossible {
				return false, nil
			}
			return true, next
		},
	}
}

// States live until the next reset, so frequent collections would find little garbage.
const modelGCPercent = 400

// ServeModel serves a model and exits. It returns at once if Elenchus wants another part of the program.
func ServeModel(model Model) {
	if (model.Init == nil) == (model.InitAll == nil) || (model.Step == nil) == (model.StepAll == nil) {
		log.Fatal("a model needs either Init or InitAll, and either Step or StepAll")
	}
	greeting := object{"serves": "model", "keys": model.Key != nil}
	if !isWanted(greeting) {
		return
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(modelGCPercent)
	}
	newModelServer(model).run(greeting)
}

type modelServer struct {
	part
	model      Model
	operations []definedOperation
	states     stateTable

	// These are the fields of the current request. Their memory is reused.
	parser                         parser
	stateNumbers, operationNumbers []int
	// successor holds the result of Step, so that it can be treated like those of StepAll.
	successor [1]any
}

type definedOperation struct {
	Operation
	isDecoded     bool
	input, output any
}

func newModelServer(model Model) *modelServer {
	s := &modelServer{model: model}
	s.part.answer = s.answer
	s.states = stateTable{init: s.initialStates, step: s.successors, equal: model.Equal}
	return s
}

func (s *modelServer) initialStates() []any {
	if s.model.InitAll == nil {
		return []any{s.model.Init()}
	}
	return s.model.InitAll()
}

func (s *modelServer) answer(request string, response []byte) []byte {
	op := s.read(request)
	if op == "reset" {
		s.operations = s.operations[:0]
	}
	if op == "reset" || s.states.isEmpty() {
		s.states.reset()
	}
	if op == "reset" && s.model.InitAll != nil {
		return appendNumbers(response, s.states.initial)
	}
	switch op {
	case "reset", "define":
		return append(response, "null"...)
	case "step":
		return s.step(response)
	case "show":
		return append(response, marshal(s.show())...)
	case "keys":
		return append(response, marshal(s.keys())...)
	default:
		panic(stop(fmt.Sprintf("this library does not know the request %q; replace it with the one that `elenchus init` writes", op)))
	}
}

// read stores the numbers of a request, defines any operations in it, and returns its op.
func (s *modelServer) read(request string) (op string) {
	s.parser = parser{text: request, items: s.parser.items[:0]}
	s.stateNumbers = s.stateNumbers[:0]
	s.operationNumbers = s.operationNumbers[:0]
	p := &s.parser
	for more := p.open('{', '}'); more; more = p.next('}') {
		switch p.fieldName() {
		case "op":
			op = p.string()
		case "states":
			for more := p.open('[', ']'); more; more = p.next(']') {
				s.stateNumbers = append(s.stateNumbers, p.natural())
			}
		case "operations":
			for more := p.open('[', ']'); more; more = p.next(']') {
				if p.peek() == '{' {
					s.operations = append(s.operations, definedOperation{Operation: readOperation(p)})
				} else {
					s.operationNumbers = append(s.operationNumbers, p.natural())
				}
			}
		default:
			p.value()
		}
	}
	return op
}

func readOperation(p *parser) (operation Operation) {
	for more := p.open('{', '}'); more; more = p.next('}') {
		switch p.fieldName() {
		case "f":
			operation.F = p.string()
		case "key":
			operation.Key = p.value()
		case "value":
			operation.Value, operation.valueText = p.valueAndText()
		case "type":
			operation.Type = p.string()
		case "result":
			operation.Result, operation.resultText = p.valueAndText()
		case "partial":
			operation.Partial, operation.partialText = p.valueAndText()
		default:
			p.value()
		}
	}
	return operation
}

// decoded decodes an operation on first use, so that an error belongs to a position in a request.
func (s *modelServer) decoded(number int) *definedOperation {
	operation := &s.operations[number]
	if operation.isDecoded {
		return operation
	}
	if s.model.Decode == nil {
		operation.input = operation.Operation
		operation.output = operation.Result
	} else {
		// As in Porcupine, the output is whatever was recorded.
		recorded := operation.Operation
		if recorded.Unknown() {
			recorded.Result = recorded.Partial
		}
		var err error
		if operation.input, operation.output, err = s.model.Decode(recorded); err != nil {
			stopf("Decode failed: %v", err)
		}
	}
	operation.isDecoded = true
	return operation
}

// successors calls the user's step function. The result is valid until the next call.
func (s *modelServer) successors(state any, number int) []any {
	operation := s.decoded(number)
	if s.model.StepAll != nil {
		return s.model.StepAll(state, operation.input, operation.output)
	}
	isPossible, next := s.model.Step(state, operation.input, operation.output)
	if !isPossible {
		return nil
	}
	s.successor[0] = next
	return s.successor[:]
}

func (s *modelServer) step(response []byte) []byte {
	response = append(response, '[')
	for position, state := range s.stateNumbers {
		s.workOn(position)
		if position > 0 {
			response = append(response, ',')
		}
		switch next := s.states.apply(state, s.operationNumbers[position]); {
		case len(next) == 0:
			response = append(response, "null"...)
		case s.model.StepAll == nil:
			response = strconv.AppendInt(response, int64(next[0]), 10)
		default:
			response = appendNumbers(response, next)
		}
	}
	return append(response, ']')
}

func appendNumbers(response []byte, numbers []int) []byte {
	response = append(response, '[')
	for i, number := range numbers {
		if i > 0 {
			response = append(response, ',')
		}
		response = strconv.AppendInt(response, int64(number), 10)
	}
	return append(response, ']')
}

func (s *modelServer) show() object {
	states := make([]string, len(s.stateNumbers))
	for i, number := range s.stateNumbers {
		if state := s.states.intact(number); s.model.DescribeState != nil {
			states[i] = s.model.DescribeState(state)
		} else {
			states[i] = fmt.Sprintf("%+v", state)
		}
	}
	operations := make([]any, len(s.operationNumbers))
	if s.model.DescribeOperation != nil {
		for i, number := range s.operationNumbers {
			operation := s.decoded(number)
			operations[i] = s.model.DescribeOperation(operation.input, operation.output)
		}
	}
	return object{"states": states, "operations": operations}
}

func (s *modelServer) keys() []any {
	keys := make([]any, len(s.operationNumbers))
	for position, number := range s.operationNumbers {
		s.workOn(position)
		keys[position] = s.model.Key(s.decoded(number).input)
		// JSON omits unexported fields, so different structs could become one key.
		kind := reflect.ValueOf(keys[position]).Kind()
		if kind > reflect.Float64 && kind != reflect.String {
			stopf("Key returned a %T; return a string or a number, for example with fmt.Sprint", keys[position])
		}
	}
	return keys
}
