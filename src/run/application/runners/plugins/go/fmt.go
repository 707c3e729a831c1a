// This file joins the package fmt, whose patched functions call it. go.rs lists the patches.

package fmt

import (
	"reflect"
	"sync/atomic"
)

// The rest of the plugin imports fmt, so it has to register itself here.
var elenchusObserver atomic.Pointer[func(err error, text string)]

// ElenchusObserve has a function called with each error that is formatted, and the resulting text.
func ElenchusObserve(observer func(err error, text string)) {
	elenchusObserver.Store(&observer)
}

// elenchusFormatted reports an error whose text begins at the offset start of the printer's buffer.
func elenchusFormatted(p *pp, err error, start int) {
	if observer := elenchusObserver.Load(); observer != nil {
		(*observer)(err, string(p.buf[start:]))
	}
}

// elenchusErrorIn returns the error that an exported field or an element holds, or nil.
func elenchusErrorIn(value reflect.Value) error {
	if value.Kind() != reflect.Interface || !value.CanInterface() {
		return nil
	}
	err, _ := value.Interface().(error)
	return err
}
