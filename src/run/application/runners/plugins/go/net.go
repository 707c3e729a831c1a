// This file joins the package net, whose patched functions call it. go.rs lists the patches.

package net

import (
	"errors"
	"internal/nettrace"
)

func elenchusSend(c *conn) {
	if !c.ok() {
		return
	}
	if address, isTCP := c.fd.laddr.(*TCPAddr); isTCP {
		nettrace.Send(address.Port)
	}
}

// elenchusResult notes the error of a read, write or dial, and returns it.
func elenchusResult(err error) error {
	// Closing a socket or cancelling a dial is the program's own doing.
	if err != nil && !errors.Is(err, ErrClosed) && !errors.Is(err, errCanceled) {
		nettrace.NoteSocketError(err)
	}
	return err
}
