package elenchus

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
)

// Operation is an operation of a history.
//
// Key, Value and Result hold JSON as nil, bool, int, float64, string, []any or map[string]any. An
// integer that does not fit into an int is a [json.Number].
type Operation struct {
	F   string
	Key any
	// Value is the argument.
	Value any
	// Type is "ok", "refused", "fail", or "info" if the operation has got no reply.
	Type string
	// Result is the reply. For a refusal, it is the value that was found, or true.
	Result any
	// Partial is what was recorded for an indeterminate operation, such as the Output of a Porcupine
	// operation that never returned, or nil. Only a model gets it.
	Partial any
	// Index is the position among the operations of the key in a generator, and in the history in a
	// check. A model does not get it.
	Index int

	// The text of Value, Result and Partial, if it is at hand, saves Unmarshal half of its work.
	valueText, resultText, partialText string
}

// OK reports whether the operation has succeeded, and so has a result.
func (o Operation) OK() bool { return o.Type == "ok" }

// Unknown reports whether the operation is indeterminate. It may then have had any result.
func (o Operation) Unknown() bool { return o.Type == "info" }

// Allows reports whether the operation has returned this result, or is indeterminate. It compares
// results as JSON, so an int64 can equal an int, and a struct can equal a map.
func (o Operation) Allows(result any) bool {
	if !o.OK() {
		return o.Unknown()
	}
	switch result.(type) {
	case nil, bool, string:
		return o.Result == result
	case int:
		if _, isFraction := o.Result.(float64); !isFraction {
			return o.Result == result
		}
	}
	// Writing both sides turns 5.0 into 5.
	return reflect.DeepEqual(parseJSON(marshal(o.Result)), parseJSON(marshal(result)))
}

// Unmarshal stores the argument and the result in your own types, as [json.Unmarshal] does. Either
// pointer may be nil. In a field of type any, an integer becomes an int and not a float64.
//
// For an indeterminate operation, it stores Partial as the result, but keeps the fields that you
// have set, such as a flag that says so. For a refused one, it leaves the result unchanged.
func (o Operation) Unmarshal(value, result any) error {
	if err := unmarshal(o.valueText, o.Value, value); err != nil {
		return fmt.Errorf("cannot decode the argument: %w", err)
	}
	if o.Unknown() && o.Partial != nil && result != nil {
		o.unmarshalPartial(reflect.ValueOf(result).Elem())
	}
	if !o.OK() {
		return nil
	}
	if err := unmarshal(o.resultText, o.Result, result); err != nil {
		return fmt.Errorf("cannot decode the result: %w", err)
	}
	return nil
}

func (o Operation) unmarshalPartial(result reflect.Value) {
	partial := reflect.New(result.Type())
	// What was recorded may be only the text of an error.
	if unmarshal(o.partialText, o.Partial, partial.Interface()) == nil {
		fillUnset(result, partial.Elem())
	}
}

// fillUnset copies the source to the target, except for the parts of the target that are not zero.
func fillUnset(target, source reflect.Value) {
	switch {
	case target.IsZero() && target.CanSet():
		target.Set(source)
	case target.Kind() == reflect.Struct:
		for i := range target.NumField() {
			fillUnset(target.Field(i), source.Field(i))
		}
	}
}

func unmarshal(text string, value, target any) error {
	if target == nil {
		return nil
	}
	if text == "" {
		text = marshal(value)
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if err := decoder.Decode(target); err != nil {
		return err
	}
	replaceNumbers(reflect.ValueOf(target))
	return nil
}

// replaceNumbers turns each json.Number in an interface into an int or a float64.
func replaceNumbers(value reflect.Value) {
	switch value.Kind() {
	case reflect.Interface:
		if !value.IsNil() && value.CanSet() && value.NumMethod() == 0 {
			value.Set(reflect.ValueOf(parseJSON(marshal(value.Interface()))))
		}
	case reflect.Pointer:
		replaceNumbers(value.Elem())
	case reflect.Struct:
		for i := range value.NumField() {
			replaceNumbers(value.Field(i))
		}
	case reflect.Slice, reflect.Array:
		for i := 0; i < value.Len(); i++ {
			replaceNumbers(value.Index(i))
		}
	case reflect.Map:
		if !value.CanSet() {
			return
		}
		for _, key := range value.MapKeys() {
			item := reflect.New(value.Type().Elem()).Elem()
			item.Set(value.MapIndex(key))
			replaceNumbers(item)
			value.SetMapIndex(key, item)
		}
	}
}
