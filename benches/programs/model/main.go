// Model serves the functions of package seats to Elenchus.
package main

import (
	"elenchus/clients/go/elenchus"
	"programs/seats"
)

func main() {
	elenchus.ServeModel(elenchus.Model{Init: seats.Init, Step: seats.Step, Equal: seats.Equal, Decode: decode})
}

func decode(op elenchus.Operation) (input, output any, err error) {
	argument, _ := op.Value.(int)
	out := seats.Output{Unknown: op.Unknown()}
	switch result := op.Result.(type) {
	case int:
		out.ID = result
	case string:
		out.Reply = result
	case []any:
		out.Bookings = make([]seats.Booking, len(result))
		for i, row := range result {
			fields := row.([]any)
			out.Bookings[i] = seats.Booking{ID: fields[0].(int), Guest: fields[1].(int), IsPaid: fields[2] == "paid"}
		}
	}
	return seats.Input{F: op.F, Argument: argument}, out, nil
}
