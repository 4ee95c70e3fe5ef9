//go:build linux && !ordinary

package netio

// Thresholds that tests have to cross.
const (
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
