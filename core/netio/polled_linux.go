//go:build linux && !ordinary

package netio

import (
	"math"
	"time"

	"github.com/trellismq/trellis/internal/base/runqueue"
)

// Values of rawSocket.pollState.
const (
	notPolled int32 = iota
	pollIdle
	pollServing
	pollServeAgain // an event arrived while the socket was being served
)

// maxDrainReads bounds the reads that look for a polled socket's end of stream.
const maxDrainReads = 16

// join adds the socket to the poller, and reports whether that succeeded.
func (s *rawSocket) join() bool {
	if !s.poller.add(s) {
		s.load.readsToJoin = math.MaxInt
		return false
	}
	if s.interrupted.Load() { // Interrupt may have run before the socket was added
		s.servePolled(new(PollBatch), true)
	}
	return true
}

// claim makes the caller the goroutine that serves a polled socket. If another one does, claim has it read again.
func (s *rawSocket) claim() bool {
	for {
		switch state := s.pollState.Load(); {
		case state == notPolled:
			return false
		case state == pollIdle:
			if s.pollState.CompareAndSwap(pollIdle, pollServing) {
				return true
			}
		case s.pollState.CompareAndSwap(state, pollServeAgain):
			return false
		}
	}
}

// servePolled serves the socket in batch b; drain is set if the stream may have ended. It reports whether the handler
// detached, in which case the caller must go on with run.
func (s *rawSocket) servePolled(b *PollBatch, drain bool) (detached bool) {
	if !s.claim() {
		return false
	}
	if s.load.noteBusy(b) {
		s.leaveRuntimePoller()
	}
	for {
		s.link.batch = b
		result := s.readPolled(drain)
		detached := s.link.batch == nil
		s.link.batch = nil
		s.link.takeTurn().End() // it has one of its own only if it has detached
		s.load.polls++
		work := &s.link.work
		if detached && work.weight == presumedHeavy && !work.wasHeavy() && !drain {
			detached = false // its work was light after all and nothing is left to read, so it stays in the poller
		}
		switch {
		case result == readEnd:
			s.poller.remove(s)
			go s.finish()
			return false
		case detached && work.wasHeavy():
			s.poller.remove(s)
			s.load.noteHeavy()
			return true
		case detached:
			s.poller.remove(s)
			s.load.noteDetach()
			return true
		case result == readFull:
			s.poller.remove(s)
			s.load.noteHeavy()
			go s.run()
			return false
		case s.load.noteSole(b, s.link.BatchTime):
			s.poller.remove(s)
			go s.runSole()
			return false
		case s.pollState.CompareAndSwap(pollServing, pollIdle):
			return false
		}
		s.pollState.Store(pollServing)
		drain = true
	}
}

// readPolled reads once or, with drain, until nothing is ready. It returns readFull if more may be ready.
func (s *rawSocket) readPolled(drain bool) readResult {
	for range maxDrainReads {
		if s.interrupted.Load() {
			return readEnd
		}
		_, result := s.readOnce(rawRead)
		if result != readShort {
			return result
		}
		if !drain || s.link.batch == nil {
			s.in.Shrink()
			return readShort
		}
	}
	return readFull
}

// runSole serves the only busy connection on this goroutine for solePeriod. It skips the end-of-stream check after
// short reads, since the end is found when the period is over.
func (s *rawSocket) runSole() {
	s.setReadDeadline(time.Now().Add(solePeriod))
	s.continueSole()
}

func (s *rawSocket) continueSole() {
	for {
		// The error is the deadline, or an interrupt, which the next read sees again.
		_ = s.registered().raw.Read(func(uintptr) bool { return s.readAvailable() })
		t := s.link.takeTurn()
		if t == nil {
			break
		}
		if !t.Run(runqueue.Duty{Resume: s.continueSole}) {
			return
		}
	}
	s.setReadDeadline(time.Time{})
	s.load.solePolls = soleBatches - soleBatchesAgain
	if s.ended {
		s.finish()
	} else if !s.join() {
		s.run()
	}
}

// leaveRuntimePoller stops the runtime's poller from waking a thread for each message of a polled socket.
func (s *rawSocket) leaveRuntimePoller() {
	if out := s.link.Outbox; s.isRegistered() && out.TryAcquire() {
		s.unregister(func(fd int) bool { return !s.poller.reserve.Contains(fd) && s.poller.replace(s, fd) })
		out.Release()
	}
}
