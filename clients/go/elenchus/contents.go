package elenchus

import (
	"bytes"
	"encoding/binary"
	"reflect"
	"slices"
	"time"
	"unsafe"
)

const (
	// A cycle reaches one of these limits, which is cheaper than remembering every pointer.
	depthMax    = 100_000
	contentsMax = 64 << 20
)

// encoder writes the contents of any value as bytes. Two values have the same bytes if they have the
// same types and contents, whatever their addresses and the order of their maps.
//
// It reads values through their addresses. Package reflect alone would allocate each entry of an
// unexported map, and could not copy a slice of numbers in one piece.
type encoder struct {
	contents []byte
	// isMutable says that the value has a pointer, a map or a slice, and hasSlice that it has a slice.
	isMutable, hasSlice bool

	depth int
	// entries has the entries of the unfinished maps, and unsorted is scratch space for sorting them.
	entries  []span
	unsorted []byte
	types    map[reflect.Type]*typeEncoder
	// Most models have one type of state, which then needs no lookup.
	recent *typeEncoder
}

type span struct{ start, end int }

type typeEncoder struct {
	kind   reflect.Type
	number uint64
	write  func(value unsafe.Pointer)
	// spare has variables of this type. Values in maps and interfaces have no address until they are
	// copied to one.
	spare []variable
}

type variable struct {
	value   reflect.Value
	address unsafe.Pointer
}

func (t *typeEncoder) borrow() variable {
	last := len(t.spare) - 1
	if last < 0 {
		pointer := reflect.New(t.kind)
		return variable{pointer.Elem(), pointer.UnsafePointer()}
	}
	borrowed := t.spare[last]
	t.spare = t.spare[:last]
	return borrowed
}

func (t *typeEncoder) release(borrowed variable) { t.spare = append(t.spare, borrowed) }

// encode returns the contents of a value. They are valid until the next call.
func (e *encoder) encode(value any) []byte {
	e.contents = e.contents[:0]
	e.entries = e.entries[:0]
	e.depth = 0
	e.isMutable = false
	e.hasSlice = false
	e.writeDynamic(reflect.ValueOf(value))
	return e.contents
}

func (e *encoder) writeNumber(number uint64) { e.contents = binary.AppendUvarint(e.contents, number) }

func (e *encoder) writeMemory(start unsafe.Pointer, size uintptr) {
	e.contents = append(e.contents, unsafe.Slice((*byte)(start), size)...)
}

func (e *encoder) writeString(text string) {
	e.writeNumber(uint64(len(text)))
	e.contents = append(e.contents, text...)
}

func (e *encoder) writeDynamic(value reflect.Value) {
	if !value.IsValid() {
		e.writeNumber(0)
		return
	}
	if kind := value.Type(); e.recent == nil || e.recent.kind != kind {
		e.recent = e.encoderOf(kind)
	}
	t := e.recent
	e.writeNumber(t.number)
	copied := t.borrow()
	copied.value.Set(value)
	t.write(copied.address)
	t.release(copied)
}

// enter follows a pointer, a map or a slice. The caller decrements the depth afterwards.
func (e *encoder) enter() {
	e.isMutable = true
	e.depth++
	if e.depth > depthMax || len(e.contents) > contentsMax {
		stopf("a state has a cycle, or exceeds %d levels or %d MiB; use indexes in place of pointers that lead back",
			depthMax, contentsMax>>20)
	}
}

func (e *encoder) encoderOf(kind reflect.Type) *typeEncoder {
	if known := e.types[kind]; known != nil {
		return known
	}
	if e.types == nil {
		e.types = map[reflect.Type]*typeEncoder{}
	}
	// A recursive type must find itself here before its function exists.
	t := &typeEncoder{kind: kind, number: uint64(len(e.types) + 1)}
	e.types[kind] = t
	t.write = e.writerOf(kind)
	return t
}

// isPlain reports whether the memory of a type consists only of numbers, without any padding.
func isPlain(kind reflect.Type) bool {
	switch kind.Kind() {
	case reflect.Array:
		return isPlain(kind.Elem())
	case reflect.Struct:
		var size uintptr
		for field := range kind.Fields() {
			if !isPlain(field.Type) {
				return false
			}
			size += field.Type.Size()
		}
		return size == kind.Size()
	default:
		return reflect.Bool <= kind.Kind() && kind.Kind() <= reflect.Complex128
	}
}

func (e *encoder) writerOf(kind reflect.Type) func(unsafe.Pointer) {
	if size := kind.Size(); isPlain(kind) {
		return func(value unsafe.Pointer) { e.writeMemory(value, size) }
	}
	if kind == reflect.TypeOf(time.Local) {
		// A time zone loads its rules on first use, which would look like a changed state.
		return func(value unsafe.Pointer) { e.writeString((*(**time.Location)(value)).String()) }
	}
	switch kind.Kind() {
	case reflect.String:
		return func(value unsafe.Pointer) { e.writeString(*(*string)(value)) }
	case reflect.Interface:
		return func(value unsafe.Pointer) { e.writeDynamic(reflect.NewAt(kind, value).Elem().Elem()) }
	case reflect.Array:
		writeElements := e.elementsWriter(kind.Elem())
		return func(value unsafe.Pointer) { writeElements(value, kind.Len()) }
	case reflect.Struct:
		return e.structWriter(kind)
	case reflect.Pointer:
		return e.pointerWriter(kind)
	case reflect.Slice:
		return e.sliceWriter(kind)
	case reflect.Map:
		return e.mapWriter(kind)
	default:
		return func(value unsafe.Pointer) {
			if !reflect.NewAt(kind, value).Elem().IsNil() {
				stopf("a state cannot contain a %v; use numbers, strings, structs, slices, maps or pointers to them", kind)
			}
			e.writeNumber(0)
		}
	}
}

func (e *encoder) elementsWriter(kind reflect.Type) func(first unsafe.Pointer, count int) {
	size := kind.Size()
	if isPlain(kind) {
		return func(first unsafe.Pointer, count int) { e.writeMemory(first, size*uintptr(count)) }
	}
	element := e.encoderOf(kind)
	return func(first unsafe.Pointer, count int) {
		for i := range count {
			element.write(unsafe.Add(first, size*uintptr(i)))
		}
	}
}

func (e *encoder) structWriter(kind reflect.Type) func(unsafe.Pointer) {
	type field struct {
		offset, size uintptr
		// encoder is nil for a run of plain fields, which is copied in one piece.
		encoder *typeEncoder
	}
	var fields []field
	for next := range kind.Fields() {
		last := len(fields) - 1
		switch {
		case !isPlain(next.Type):
			fields = append(fields, field{offset: next.Offset, encoder: e.encoderOf(next.Type)})
		case last >= 0 && fields[last].encoder == nil && fields[last].offset+fields[last].size == next.Offset:
			fields[last].size += next.Type.Size()
		default:
			fields = append(fields, field{offset: next.Offset, size: next.Type.Size()})
		}
	}
	return func(value unsafe.Pointer) {
		for _, field := range fields {
			if field.encoder == nil {
				e.writeMemory(unsafe.Add(value, field.offset), field.size)
			} else {
				field.encoder.write(unsafe.Add(value, field.offset))
			}
		}
	}
}

func (e *encoder) pointerWriter(kind reflect.Type) func(unsafe.Pointer) {
	target := e.encoderOf(kind.Elem())
	return func(value unsafe.Pointer) {
		pointer := *(*unsafe.Pointer)(value)
		if pointer == nil {
			e.writeNumber(0)
			return
		}
		e.writeNumber(1)
		e.enter()
		target.write(pointer)
		e.depth--
	}
}

func (e *encoder) sliceWriter(kind reflect.Type) func(unsafe.Pointer) {
	writeElements := e.elementsWriter(kind.Elem())
	return func(value unsafe.Pointer) {
		// All slices have the same header, and it counts elements.
		slice := *(*[]struct{})(value)
		if slice == nil {
			e.writeNumber(0)
			return
		}
		e.writeNumber(uint64(len(slice)) + 1)
		e.hasSlice = true
		e.enter()
		writeElements(unsafe.Pointer(unsafe.SliceData(slice)), len(slice))
		e.depth--
	}
}

func (e *encoder) mapWriter(kind reflect.Type) func(unsafe.Pointer) {
	keys := e.encoderOf(kind.Key())
	elements := e.encoderOf(kind.Elem())
	return func(value unsafe.Pointer) {
		entries := reflect.NewAt(kind, value).Elem()
		if entries.IsNil() {
			e.writeNumber(0)
			return
		}
		e.writeNumber(uint64(entries.Len()) + 1)
		e.enter()
		key := keys.borrow()
		element := elements.borrow()
		first := len(e.entries)
		for iterator := entries.MapRange(); iterator.Next(); {
			start := len(e.contents)
			key.value.SetIterKey(iterator)
			element.value.SetIterValue(iterator)
			keys.write(key.address)
			elements.write(element.address)
			e.entries = append(e.entries, span{start, len(e.contents)})
		}
		e.sortEntries(e.entries[first:])
		e.entries = e.entries[:first]
		elements.release(element)
		keys.release(key)
		e.depth--
	}
}

// sortEntries rewrites the entries of a map, which end the contents, in the order of their bytes.
func (e *encoder) sortEntries(entries []span) {
	if len(entries) < 2 {
		return
	}
	offset := entries[0].start
	slices.SortFunc(entries, func(a, b span) int {
		return bytes.Compare(e.contents[a.start:a.end], e.contents[b.start:b.end])
	})
	e.unsorted = append(e.unsorted[:0], e.contents[offset:]...)
	e.contents = e.contents[:offset]
	for _, entry := range entries {
		e.contents = append(e.contents, e.unsorted[entry.start-offset:entry.end-offset]...)
	}
}
