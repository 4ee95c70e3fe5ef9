package session

import (
	"maps"
	"time"

	"github.com/trellismq/trellis/internal/core/delivery"
)

// A client may publish and leave while its input waits, for a transform, an authorizer or a full receiver. Neither a
// failed write nor the client's next connection may then end the old one; see [delivery.Source.HasWaitingInput].

// maxTakeoverWait bounds the time for which a client that has left keeps its next connection waiting.
const maxTakeoverWait = time.Minute

// hasLeft reports whether the client is known to be gone, even if some of its input is unread.
func (c *Conn) hasLeft() bool { return c.writeFailed.Load() || c.link.HasHungUp() }

// finishInput follows a failed write. The connection gets no more messages, and the end of its input closes it. It
// need not be waiting yet, because the write may have failed before the input was read.
func (c *Conn) finishInput() {
	c.mu.Lock()
	c.writeFailed.Store(true)
	subs, closed := maps.Clone(c.subs.byID), c.mu.closed
	c.mu.Unlock()
	if !closed {
		delivery.RemoveAll(subs) // or it would take the messages of its queue groups
		c.closeWhenIdle()
	}
}

// closeWhenIdle closes a connection whose input neither waits nor ends.
func (c *Conn) closeWhenIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed { // Close and Finish own the timer
		return
	}
	c.manager.clock.Arm(&c.linger, maxLinger, func(time.Time) {
		if c.source().HasWaitingInput() {
			c.closeWhenIdle()
		} else {
			c.Close(WriteError)
		}
	})
}

// AwaitInput lets the connection finish the input that waits, before another connection replaces it. Any other
// goroutine may call it.
func (c *Conn) AwaitInput() {
	for waited := time.Duration(0); !c.IsClosed() && c.mayFinishInput(waited); waited += delivery.InputGap {
		c.manager.clock.Await(delivery.InputGap, nil, (*sender)(c).Done())
	}
	if c.IsClosed() {
		c.closing.Wait()
	}
}

func (c *Conn) mayFinishInput(waited time.Duration) bool {
	switch {
	case waited == 0 && c.login.current().decisions != nil: // its last operations may not have been read yet
		return true
	case c.hasLeft(): // so its input has an end
		return waited < maxTakeoverWait
	}
	return c.source().HasWaitingInput() && waited < c.EffectiveLogin().Timeout
}
