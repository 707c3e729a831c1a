package elenchus

import "slices"

const (
	noState = -1
	// Comparing more states with Equal would cost more than merging them could save.
	peersMax = 32
)

// stateTable numbers the states of a model by their contents, and guards them against changes.
type stateTable struct {
	init  func() []any
	step  func(state any, operation int) []any
	equal func(a, b any) bool

	// initial has the numbers of the initial states, which come first.
	initial []int
	states  []numberedState
	numbers map[string]int
	// peers has the states that each set of operations has led to. It is used only with equal.
	peers   map[uint64][]int
	encoder encoder
	// verified is the state that was found intact after the last step, or noState.
	verified int
	// next is reused by each step.
	next []int
}

type numberedState struct {
	value               any
	contents            string
	isMutable, hasSlice bool
	// The step that first led here can compute the state again.
	parent, operation int
	// path is a hash of the operations that first led here, whatever their order.
	path uint64
}

func (t *stateTable) isEmpty() bool { return len(t.states) == 0 }

// reset forgets all states but the initial ones.
func (t *stateTable) reset() {
	if t.isEmpty() {
		t.addInitial()
	}
	clear(t.states[len(t.initial):])
	t.states = t.states[:len(t.initial)]
	clear(t.numbers)
	clear(t.peers)
	t.verified = noState
	for _, number := range t.initial {
		t.numbers[t.states[number].contents] = number
		if !t.isIntact(number) {
			t.restore(number)
		}
	}
}

func (t *stateTable) addInitial() {
	t.numbers = map[string]int{}
	t.peers = map[uint64][]int{}
	for _, value := range t.init() {
		if _, isKnown := t.numbers[string(t.encoder.encode(value))]; !isKnown {
			t.initial = append(t.initial, t.add(t.encoded(value)))
		}
	}
	if t.isEmpty() {
		stopf("InitAll has returned no state")
	}
}

// encoded returns the record of the value that the encoder has just written.
func (t *stateTable) encoded(value any) numberedState {
	e := &t.encoder
	return numberedState{value: value, contents: string(e.contents), isMutable: e.isMutable, hasSlice: e.hasSlice}
}

func (t *stateTable) isIntact(number int) bool {
	state := &t.states[number]
	return !state.isMutable || string(t.encoder.encode(state.value)) == state.contents
}

// intact returns the value of a state.
//
// Many Porcupine models return append(state, x). That leaves their argument unchanged, but may
// overwrite the end of another state that shares its array. Such a state is computed again.
func (t *stateTable) intact(number int) any {
	if t.states[number].hasSlice && number != t.verified && !t.isIntact(number) {
		t.restore(number)
	}
	return t.states[number].value
}

func (t *stateTable) restore(number int) {
	state := &t.states[number]
	var candidates []any
	if number < len(t.initial) {
		t.verified = noState
		candidates = t.init()
	} else {
		candidates = t.guardedStep(state.parent, state.operation)
	}
	for _, candidate := range candidates {
		if string(t.encoder.encode(candidate)) == state.contents {
			state.value = candidate
			return
		}
	}
	stopf("the model has changed an earlier state; return a changed copy, for example with slices.Clone or maps.Clone")
}

func (t *stateTable) guardedStep(number, operation int) []any {
	state := t.intact(number)
	t.verified = noState
	successors := t.step(state, operation)
	if !t.isIntact(number) {
		stopf("the step function has changed its state; return a changed copy, for example with slices.Clone or maps.Clone")
	}
	t.verified = number
	return successors
}

// apply returns the numbers of the states that can follow. They are valid until the next call.
func (t *stateTable) apply(parent, operation int) []int {
	t.next = t.next[:0]
	for _, value := range t.guardedStep(parent, operation) {
		if number := t.number(value, parent, operation); !slices.Contains(t.next, number) {
			t.next = append(t.next, number)
		}
	}
	return t.next
}

func (t *stateTable) number(value any, parent, operation int) int {
	contents := t.encoder.encode(value)
	if string(contents) == t.states[parent].contents {
		return parent
	}
	known, isKnown := t.numbers[string(contents)]
	if isKnown && t.equal == nil {
		return known
	}
	state := t.encoded(value)
	state.parent = parent
	state.operation = operation
	if t.equal == nil {
		return t.add(state)
	}

	// Equal has no hash, and comparing all pairs of states would be quadratic. Porcupine compares only
	// the states that the same operations have led to, and so does this. A missed pair only costs time.
	state.path = t.states[parent].path + scramble(uint64(operation))
	peers := t.peers[state.path]
	if isKnown && slices.Contains(peers, known) {
		return known
	}
	if t.isEquivalent(parent, value) {
		return parent
	}
	for _, peer := range peers {
		if t.isEquivalent(peer, value) {
			return peer
		}
	}
	if !isKnown {
		known = t.add(state)
	}
	if len(peers) < peersMax {
		t.peers[state.path] = append(peers, known)
	}
	return known
}

func (t *stateTable) add(state numberedState) int {
	number := len(t.states)
	t.states = append(t.states, state)
	t.numbers[state.contents] = number
	return number
}

// isEquivalent asks the user's Equal. Its answer about an overwritten state does not count.
func (t *stateTable) isEquivalent(number int, value any) bool {
	t.verified = noState
	return t.equal(t.states[number].value, value) && t.isIntact(number)
}

// scramble is the output function of SplitMix64. Different sets of its results rarely have the same sum.
func scramble(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
