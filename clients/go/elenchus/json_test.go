package elenchus

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestParserKeepsIntegersExact(t *testing.T) {
	got := parseJSON(` {"a" : [1, -9007199254740993, 18446744073709551615, 1.5, 2e3, [], {}], "\u00e9\"": ["\\", null, true, false]}`)
	want := object{
		"a":   []any{1, -9007199254740993, json.Number("18446744073709551615"), 1.5, 2000.0, []any{}, object{}},
		"é\"": []any{`\`, nil, true, false},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %#v", got)
	}
}

func TestParserRejectsMalformedText(t *testing.T) {
	for _, text := range []string{"", "[1", "[1,]", `"a`, `"a\`, `"\x"`, `{"a"}`, "nul", "-", "{1:2}"} {
		if catch(func() { parseJSON(text) }) == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}

func TestAllowsComparesAsJSON(t *testing.T) {
	type pair struct{ A int }
	for _, c := range []struct {
		name      string
		operation Operation
		result    any
		isAllowed bool
	}{
		{"another integer type", Operation{Type: "ok", Result: 5}, uint8(5), true},
		{"a struct", Operation{Type: "ok", Result: object{"A": 1}}, pair{1}, true},
		{"anything if indeterminate", Operation{Type: "info"}, "x", true},
		{"a string is not a list", Operation{Type: "ok", Result: []any{}}, "x", false},
		{"a refusal is not a result", Operation{Type: "refused", Result: true}, true, false},
	} {
		if c.operation.Allows(c.result) != c.isAllowed {
			t.Errorf("%s: want %v", c.name, c.isAllowed)
		}
	}
}
