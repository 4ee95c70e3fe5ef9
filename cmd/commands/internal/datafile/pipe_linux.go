package datafile

import (
	"context"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// awaitReader waits until a pipe is empty, and fails if its reader ends before. A write succeeds as soon as the pipe's
// buffer has taken it.
func awaitReader(ctx context.Context, pipe *os.File) error {
	const pollMilliseconds = 10
	fd := int(pipe.Fd())
	for closed := false; ctx.Err() == nil; {
		unread, err := unix.IoctlGetInt(fd, unix.TIOCINQ)
		switch {
		case err != nil || unread == 0: // without the count, the writes are all that is known
			return nil
		case closed:
			return syscall.EPIPE
		}
		events := []unix.PollFd{{Fd: int32(fd)}}
		_, _ = unix.Poll(events, pollMilliseconds) // a signal only ends the wait early
		closed = events[0].Revents&unix.POLLERR != 0
	}
	return ctx.Err()
}
