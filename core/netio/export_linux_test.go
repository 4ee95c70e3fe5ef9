//go:build linux && !ordinary

package netio

import "golang.org/x/sys/unix"

// Thresholds that tests have to cross.
const (
	BaseWindow      = baseWindow
	ReadsAfterHeavy = readsAfterHeavy
	SoleBatches     = soleBatches
)

func socketOf(h Handler) *rawSocket { return h.Link().Outbox.Transport().(*rawSocket) }

// IsPolled reports whether the poller serves the connection.
func IsPolled(h Handler) bool { return socketOf(h).pollState.Load() != notPolled }

// MakeBusy serves an idle connection in many busy batches, and reports whether it has left the runtime's poller.
func MakeBusy(h Handler) bool {
	s := socketOf(h)
	for range busyBatches {
		s.servePolled(&PollBatch{size: busyEvents}, false)
	}
	return !s.isRegistered()
}

// ReceiveBuffer returns the size of the kernel's buffer, and whether that is final.
func ReceiveBuffer(h Handler) (size int, locked bool, err error) {
	s := socketOf(h)
	s.mu.Lock()
	defer s.mu.Unlock()
	locks, err := unix.GetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_BUF_LOCK)
	if err != nil {
		return 0, false, err
	}
	size, err = unix.GetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
	return size, locks&lockReceiveBuffer != 0, err
}
