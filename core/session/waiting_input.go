package session

import (
	"maps"
	"time"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/netio"
)

// A client may publish and leave while its input waits, for a transform, an authorizer or a full receiver. Neither a
// failed write nor the client's next connection may then end the old one; see [delivery.Source.HasWaitingInput].

const (
	// MaxTakeoverWait bounds the time for which a client that has left keeps its next connection waiting.
	MaxTakeoverWait = time.Minute
	// maxFloodWait bounds that time for a client that goes on sending.
	maxFloodWait = 500 * time.Millisecond
)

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

// AwaitInput lets the connection finish the input that has arrived, before another connection replaces it. Any other
// goroutine may call it.
func (c *Conn) AwaitInput() {
	clock := c.manager.clock
	began := clock.Now()
	for pause := time.Millisecond; !c.IsClosed() && c.mayFinishInput(clock.Now().Sub(began)); {
		select {
		case <-(*sender)(c).Done():
		case <-time.After(pause): // reading takes real time, whatever the server's clock
		}
		pause = min(2*pause, delivery.InputGap)
	}
	if c.IsClosed() {
		c.closing.Wait()
	}
}

func (c *Conn) mayFinishInput(waited time.Duration) bool {
	switch input := c.link.InputState(); {
	case c.hasLeft(): // so its input has an end
		return waited < MaxTakeoverWait
	case c.source().HasWaitingInput() && waited < c.EffectiveLogin().Timeout:
		return true
	case input == netio.InputPending:
		return waited < maxFloodWait
	case input == netio.InputUnknown: // its last operations may not have been read yet
		return waited < delivery.InputGap
	default: // it is silent
		return false
	}
}
