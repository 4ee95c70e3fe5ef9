package delivery

import (
	"github.com/trellismq/trellis/core/delivery/leaderqueue"
)

// A server without JetStream can be told the streams of its cluster. Only confirmers use these remote streams. Other
// messages are not queued for them, since this server cannot ask whether a leader answers.

// UseRemote says that the remote streams are complete, and makes confirmers await them.
func (ss *Streams) UseRemote() {
	wasUsed := ss.usesRemote.Swap(true)
	if wasUsed {
		return
	}
	d := ss.dispatcher
	d.mu.Lock()
	defer d.mu.Unlock()
	ss.invalidateAllLocked()
}

// SetRemote is [Streams.Set] for a remote stream.
func (ss *Streams) SetRemote(c leaderqueue.Stream) {
	d := ss.dispatcher
	d.mu.Lock()
	defer d.mu.Unlock()
	ss.invalidateLocked(c.Account, ss.remote.Set(c))
}

// SetRemoteLocations is [Streams.SetServerLocations] for the servers of remote streams.
func (ss *Streams) SetRemoteLocations(locations map[string]leaderqueue.Location) {
	ss.setLocations(&ss.remote, locations)
}

// remoteStream returns the remote stream that captures the subject of an entry in an account, or nil.
func (ss *Streams) remoteStream(a *Account, e *matchEntry) *leaderqueue.Subject {
	if !ss.usesRemote.Load() {
		return nil
	}
	return e.streamIn(ss.remote.Index(a.name))
}

// findRemoteCapture is findCapture for an entry without a stream that this server lists or has.
func (s *Source) findRemoteCapture(e *matchEntry) capture {
	stream := s.from.dispatcher.streams.remoteStream(s.from.account, e)
	if stream == nil || e.closed {
		return captureNone
	}
	// e itself gets no stream, or the gate would queue its other messages. The destinations are shared.
	listed := matchEntry{subject: e.subject, stream: stream, hold: e.hold, plain: e.plain, queues: e.queues}
	hasLeader := listed.markStreamDestinations(stream, s.builder.match(s.from.account, e.subject).Plain)
	if hasLeader {
		stream.NoteLeader()
	}
	listed.leaderless = !hasLeader && !stream.Dormant()
	listed.markOtherClusters()
	e.awaited = stream
	return s.findListedCapture(&listed)
}
