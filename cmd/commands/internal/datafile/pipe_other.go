//go:build !linux

package datafile

import (
	"context"
	"os"
)

// awaitReader does nothing, because only Linux tells the writer how much of a pipe is unread.
func awaitReader(context.Context, *os.File) error { return nil }
