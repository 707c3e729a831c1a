package elenchus

import (
	"strings"
	"testing"
	"time"
	"unsafe"
)

type link struct {
	value int
	next  *link
}

type padded struct {
	small int8
	large int64
}

type hidden struct {
	names map[string][]int
	inner any
	when  time.Time
}

func TestStatesAreComparedByContents(t *testing.T) {
	ascending := map[int]string{}
	descending := map[int]string{}
	for i := range 100 {
		ascending[i] = strings.Repeat("x", i)
		descending[99-i] = strings.Repeat("x", 99-i)
	}
	dirty := []padded{{1, 2}}
	*(*byte)(unsafe.Add(unsafe.Pointer(&dirty[0]), 1)) = 0xff
	epoch := time.Unix(0, 0)
	type other int
	for _, c := range []struct {
		name    string
		a, b    any
		isEqual bool
	}{
		{"the order of a map does not count", ascending, descending, true},
		{"addresses do not count", &link{1, &link{2, nil}}, &link{1, &link{2, nil}}, true},
		{"padding does not count", dirty, []padded{{1, 2}}, true},
		{"capacity does not count", make([]int, 1, 9), []int{0}, true},
		{"unexported fields are read", hidden{map[string][]int{"a": {1}, "b": nil}, 1, epoch}, hidden{map[string][]int{"b": nil, "a": {1}}, 1, epoch}, true},
		{"nil functions are allowed", struct{ f func() }{}, struct{ f func() }{}, true},
		{"the target of a pointer counts", &link{1, &link{2, nil}}, &link{1, &link{3, nil}}, false},
		{"an unexported map counts", hidden{names: map[string][]int{"a": {1}}}, hidden{names: map[string][]int{"a": {2}}}, false},
		{"a time counts", hidden{when: epoch}, hidden{when: epoch.Add(1)}, false},
		{"the type in an interface counts", hidden{inner: 1}, hidden{inner: other(1)}, false},
		{"the borders of strings count", [2]string{"ab", "c"}, [2]string{"a", "bc"}, false},
		{"the borders of slices count", [][]byte{{1}, {}}, [][]byte{{}, {1}}, false},
		{"the key of a value counts", map[int]int{1: 2, 3: 4}, map[int]int{1: 4, 3: 2}, false},
		{"nested maps count", object{"a": object{"b": 1, "c": 2}, "d": 3}, object{"a": object{"b": 1, "c": 3}, "d": 2}, false},
		{"a nil slice is not an empty one", []int(nil), []int{}, false},
		{"nil is not zero", nil, 0, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			var e encoder
			a := string(e.encode(c.a))
			if isEqual := a == string(e.encode(c.b)); isEqual != c.isEqual {
				t.Errorf("equal contents: %v, want %v", isEqual, c.isEqual)
			}
		})
	}
}

func TestUnusableStatesAreErrors(t *testing.T) {
	ring := &link{}
	ring.next = ring
	slice := []any{nil, nil}
	slice[0] = slice
	slice[1] = slice
	fields := object{}
	fields["self"] = fields
	var doubling any = strings.Repeat("x", 1000)
	for range 60 {
		doubling = []any{doubling, doubling}
	}
	for _, c := range []struct {
		name    string
		state   any
		message string
	}{
		{"a cycle of pointers", ring, "has a cycle"},
		{"a cycle of slices", slice, "has a cycle"},
		{"a cycle of maps", fields, "has a cycle"},
		{"exponential sharing", doubling, "64 MiB"},
		{"a function", hidden{inner: func() {}}, "cannot contain a func()"},
		{"a channel", []chan int{make(chan int)}, "cannot contain a chan int"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var e encoder
			err := catch(func() { e.encode(c.state) })
			if err == nil || !strings.Contains(err.Error(), c.message) {
				t.Errorf("got %v, want %q", err, c.message)
			}
		})
	}
}

func TestEncodingDoesNotAllocate(t *testing.T) {
	var e encoder
	var state any = hidden{names: map[string][]int{"a": {1}, "b": {2}}, inner: &link{}}
	if allocations := testing.AllocsPerRun(10, func() { e.encode(state) }); allocations > 1 {
		t.Errorf("got %v allocations, want at most one, which older compilers need for each map", allocations)
	}
}
