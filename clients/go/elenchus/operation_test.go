package elenchus

import (
	"reflect"
	"testing"
)

func TestAllowsComparesNumbersByValue(t *testing.T) {
	five := Operation{Type: "ok", Result: 5.0}
	if !five.Allows(5) || !five.Allows(5.0) || five.Allows(5.5) {
		t.Error("5.0 must equal only 5 and 5.0")
	}
}

func TestUnmarshalFillsInAPartialResult(t *testing.T) {
	type output struct {
		Read    int
		Unknown bool
	}
	for partial, read := range map[string]int{`{"Read":4,"Unknown":false}`: 4, `"timeout"`: 0} {
		got := output{Unknown: true}
		err := Operation{Type: "info", Partial: parseJSON(partial)}.Unmarshal(nil, &got)
		if err != nil || got != (output{read, true}) {
			t.Errorf("%s: got %+v, %v", partial, got, err)
		}
	}
}

func TestUnmarshalKeepsIntegersInUntypedFields(t *testing.T) {
	type input struct {
		Value any
		Items map[string][]any
	}
	var got input
	operation := Operation{valueText: `{"Value":9007199254740993,"Items":{"a":[0,1.5]}}`}
	err := operation.Unmarshal(&got, nil)
	want := input{9007199254740993, map[string][]any{"a": {0, 1.5}}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v, %v", got, err)
	}
}
