// Package seats has the functions of a Porcupine model of examples/starters/python-workload. Both
// checkers run this same code.
package seats

import "slices"

const capacity = 6

// Input is an operation. Its argument is the guest for reserve, and the id for pay and cancel.
type Input struct {
	F        string
	Argument int
}

// Output is an id, a reply such as "sold-out", or a list, unless the operation is indeterminate.
type Output struct {
	Unknown  bool
	ID       int
	Reply    string
	Bookings []Booking
}

// Booking is a seat. In a state, its ID is 0 until a reply reveals it.
type Booking struct {
	ID, Guest int
	IsPaid    bool
}

// Init returns a show without bookings. A state has its bookings in the order of their guests.
func Init() any { return []Booking{} }

// Equal reports whether two states have the same bookings.
func Equal(a, b any) bool { return slices.Equal(a.([]Booking), b.([]Booking)) }

// Step reports whether the output is possible, and returns the next state.
func Step(state, input, output any) (bool, any) {
	bookings := state.([]Booking)
	in := input.(Input)
	out := output.(Output)
	gives := func(reply string) bool { return out.Unknown || out.Reply == reply }
	switch in.F {
	case "reserve":
		if len(bookings) == capacity {
			return gives("sold-out"), state
		}
		if !out.Unknown && (out.ID == 0 || indexOf(bookings, out.ID) >= 0) {
			return false, nil
		}
		position, _ := slices.BinarySearchFunc(bookings, in.Argument, func(b Booking, guest int) int { return b.Guest - guest })
		return true, slices.Insert(slices.Clip(bookings), position, Booking{ID: out.ID, Guest: in.Argument})
	case "list":
		return list(bookings, out.Bookings)
	}
	index := indexOf(bookings, in.Argument)
	if index < 0 {
		return gives("unknown"), state
	}
	isPaid := bookings[index].IsPaid
	switch {
	case in.F == "pay" && isPaid:
		return gives("already-paid"), state
	case in.F == "pay" && gives("paid"):
		next := slices.Clone(bookings)
		next[index].IsPaid = true
		return true, next
	case in.F == "cancel" && (isPaid && gives("refunded") || !isPaid && gives("cancelled")):
		return true, slices.Delete(slices.Clone(bookings), index, index+1)
	}
	return false, nil
}

func indexOf(bookings []Booking, id int) int {
	return slices.IndexFunc(bookings, func(b Booking) bool { return b.ID == id })
}

func list(bookings, seen []Booking) (bool, any) {
	if len(seen) != len(bookings) {
		return false, nil
	}
	var revealed [capacity]Booking
	for i, booking := range bookings {
		index := slices.IndexFunc(seen, func(b Booking) bool { return b.Guest == booking.Guest })
		if index < 0 || seen[index].IsPaid != booking.IsPaid || booking.ID != 0 && booking.ID != seen[index].ID {
			return false, nil
		}
		revealed[i] = seen[index]
	}
	return true, slices.Clone(revealed[:len(bookings)])
}
