package elenchus

import (
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"testing"
)

// expect sends a request, and looks for each text in the response.
func expect(t *testing.T, p *part, request string, texts ...string) {
	t.Helper()
	response := string(p.respond(request, nil))
	for _, text := range texts {
		if !strings.Contains(response, text) {
			t.Fatalf("%s\ngot  %swant %s", request, response, text)
		}
	}
}

// started returns the server of a model. Each operation is a function and its argument, such as "push 1".
func started(t *testing.T, model Model, operations ...string) *part {
	t.Helper()
	definitions := []object{}
	for _, operation := range operations {
		f, value, _ := strings.Cut(operation, " ")
		definitions = append(definitions, object{"f": f, "value": parseJSON(value), "type": "ok", "result": nil})
	}
	p := &newModelServer(model).part
	expect(t, p, `{"op":"reset"}`, `{"ok":null}`)
	expect(t, p, marshal(object{"op": "define", "operations": definitions}), `{"ok":null}`)
	return p
}

func steps(states, operations string) string {
	return fmt.Sprintf(`{"op":"step","states":[%s],"operations":[%s]}`, states, operations)
}

func TestPorcupineFunctionsCarryOver(t *testing.T) {
	type input struct{ Op, Key, Value string }
	decoded := 0
	p := started(t, Model{
		Init: func() any { return "" },
		Step: func(state, in, out any) (bool, any) {
			if in.(input).Op == "put" {
				return true, in.(input).Value
			}
			return out == state, state
		},
		Decode: func(operation Operation) (any, any, error) {
			decoded++
			var in input
			var out string
			err := operation.Unmarshal(&in, &out)
			return in, out, err
		},
		Key:               func(in any) any { return in.(input).Key },
		DescribeOperation: func(in, out any) string { return fmt.Sprint(in.(input).Op, " -> ", out) },
		DescribeState:     func(state any) string { return "is " + state.(string) },
	})
	expect(t, p, `{"op":"define","operations":[{"f":"put","key":null,"value":{"Op":"put","Key":"k","Value":"a"},"type":"info"},`+
		`{"f":"get","key":null,"value":{"Op":"get","Key":"l"},"type":"ok","result":"a"},`+
		`{"f":"get","key":null,"value":{"Op":"get"},"type":"ok","result":7}]}`, `{"ok":null}`)
	expect(t, p, steps("0,0,1,1", "0,1,1,0"), `{"ok":[1,null,1,1]}`)
	expect(t, p, `{"op":"keys","operations":[0,1]}`, `{"ok":["k","l"]}`)
	expect(t, p, `{"op":"show","states":[1],"operations":[1]}`, `"states":["is a"]`, `"operations":["get -\u003e a"]`)
	if decoded != 2 {
		t.Errorf("Decode was called %d times for 2 operations", decoded)
	}
	expect(t, p, steps("0,0", "0,2"), `"at":1`, "cannot decode the result")
}

func TestResetForgetsStatesAndOperations(t *testing.T) {
	p := started(t, NewModel(0, func(sum int, op Operation) (bool, int) { return true, sum + op.Value.(int) }), "add 1", "add 2")
	expect(t, p, steps("0,0,1", "0,1,0"), `{"ok":[1,2,2]}`)
	expect(t, p, `{"op":"reset"}`, `{"ok":null}`)
	expect(t, p, `{"op":"define","operations":[{"f":"add","key":0,"value":2,"type":"info"}]}`, `{"ok":null}`)
	expect(t, p, steps("0", "0"), `{"ok":[1]}`)
	expect(t, p, `{"op":"show","states":[1],"operations":[0]}`, `"states":["2"]`, `"operations":[null]`)
}

func TestSeveralStatesCanFollow(t *testing.T) {
	p := started(t, Model{
		Init:    func() any { return 0 },
		StepAll: func(_, input, _ any) []any { return input.(Operation).Value.([]any) },
	}, "go [0,5,5,6]", "go []", "go [5]")
	expect(t, p, steps("0,0,0", "0,1,2"), `{"ok":[[0,1,2],null,[1]]}`)
}

func TestEqualInitialStatesGetOneNumber(t *testing.T) {
	p := &newModelServer(Model{
		InitAll: func() []any { return []any{3, 5, 3} },
		Step:    func(state, _, _ any) (bool, any) { return true, state.(int) + 2 },
	}).part
	for range 2 {
		expect(t, p, `{"op":"reset"}`, `{"ok":[0,1]}`)
		expect(t, p, `{"op":"define","operations":[{"f":"add","type":"info"}]}`, `{"ok":null}`)
		expect(t, p, steps("0,1", "0,0"), `{"ok":[1,2]}`)
	}
}

func TestAChangedStateIsAnError(t *testing.T) {
	p := started(t, NewModel(map[int]bool{}, func(set map[int]bool, op Operation) (bool, map[int]bool) {
		if op.F == "add" {
			set[op.Value.(int)] = true
		}
		return false, nil
	}), "read 0", "add 1")
	expect(t, p, steps("0,0", "0,1"), `"at":1`, "has changed its state")
	expect(t, p, `{"op":"reset"}`, "has changed an earlier state")
}

func TestAReusedBufferIsAnError(t *testing.T) {
	buffer := []int{0}
	calls := 0
	p := started(t, NewModel([]int{}, func([]int, Operation) (bool, []int) {
		calls++
		buffer[0] = calls
		return true, buffer
	}), "next 0")
	expect(t, p, steps("0,0,1", "0,0,0"), `"at":2`, "has changed an earlier state")
}

// The stack appends without copying, so its states overwrite each other all the time.
func TestStatesThatShareAnArrayStayCorrect(t *testing.T) {
	for _, equal := range []func(a, b any) bool{nil, func(a, b any) bool { return slices.Equal(a.([]int), b.([]int)) }} {
		step := func(stack []int, op Operation) (bool, []int) {
			if op.F == "push" {
				return true, append(stack, op.Value.(int))
			}
			if len(stack) == 0 || stack[len(stack)-1] != op.Value {
				return false, nil
			}
			return true, stack[:len(stack)-1]
		}
		model := NewModel(make([]int, 0, 4), step)
		model.Equal = equal
		p := started(t, model, "push 0", "push 1", "push 2", "pop 0", "pop 1", "pop 2")
		random := rand.New(rand.NewSource(1))
		stacks := [][]int{{}}
		for range 3000 {
			state := random.Intn(len(stacks))
			operation := random.Intn(6)
			isPossible, next := step(slices.Clone(stacks[state]), Operation{F: []string{"push", "pop"}[operation/3], Value: operation % 3})
			answer := "null"
			if isPossible {
				isNext := func(stack []int) bool { return slices.Equal(stack, next) }
				if !slices.ContainsFunc(stacks, isNext) {
					stacks = append(stacks, next)
				}
				answer = fmt.Sprint(slices.IndexFunc(stacks, isNext))
			}
			expect(t, p, steps(fmt.Sprint(state), fmt.Sprint(operation)), `{"ok":[`+answer+`]}`)
		}
	}
}

func TestEqualMergesStatesWithDifferentContents(t *testing.T) {
	random := rand.New(rand.NewSource(1))
	model := NewModel([]int{}, func(set []int, op Operation) (bool, []int) {
		next := slices.Clone(set)
		if op.F == "add" {
			next = append(next, op.Value.(int))
		}
		// A model that iterates over a map has such a random order.
		random.Shuffle(len(next), func(i, j int) { next[i], next[j] = next[j], next[i] })
		return true, next
	})
	model.Equal = func(a, b any) bool {
		isMissing := func(element int) bool { return !slices.Contains(b.([]int), element) }
		return len(a.([]int)) == len(b.([]int)) && !slices.ContainsFunc(a.([]int), isMissing)
	}
	p := started(t, model, "add 1", "add 2", "add 3", "read 0")
	for range 20 {
		expect(t, p, steps("0,0,1,2,3,4", "0,1,1,0,2,3"), `{"ok":[1,2,3,3,4,4]}`)
	}
}

func TestAPanicHasItsPositionAndTheFramesOfTheUser(t *testing.T) {
	p := started(t, NewModel(0, func(_ int, op Operation) (bool, int) { return true, 1 / op.Value.(int) }), "divide 1", "divide 0")
	response := string(p.respond(steps("0,0", "0,1"), nil))
	for _, text := range []string{`"at":1`, "panic: runtime error: integer divide by zero", "model_test.go:"} {
		if !strings.Contains(response, text) {
			t.Errorf("%q is missing in %s", text, response)
		}
	}
	if strings.Contains(response, "states.go") || strings.Contains(response, "runtime/") {
		t.Errorf("other frames are shown in %s", response)
	}
	expect(t, p, steps("0", "0"), `{"ok":[1]}`)
}

func TestAStructIsNotAKey(t *testing.T) {
	model := NewModel(0, func(int, Operation) (bool, int) { return true, 0 })
	model.Key = func(any) any { return padded{} }
	expect(t, started(t, model, "get 1"), `{"op":"keys","operations":[0]}`, `"at":0`, "return a string or a number")
}
