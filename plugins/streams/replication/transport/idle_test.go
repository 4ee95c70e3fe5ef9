package transport

import (
	"bytes"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/broker"
)

// pairedEndpoint passes its packets to one other transport, and counts them by kind.
type pairedEndpoint struct {
	deafEndpoint
	other atomic.Pointer[Transport]
	sent  [kindData + 1]atomic.Int64
}

func (e *pairedEndpoint) Send(batch []broker.Outgoing) error {
	for i := range batch {
		e.sent[batch[i].Body[0]].Add(1)
		batch[i].Reached = true
		if other := e.other.Load(); other != nil {
			other.handle(bytes.Clone(batch[i].Body))
		}
	}
	return nil
}

func TestLinkSendsLittleOfItsOwnAndStillFindsALostServer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var ends [2]pairedEndpoint
		var transports [2]*Transport
		for i, name := range []string{"a", "b"} {
			tr, err := New(Options{Name: name, Connect: func(func([]byte)) (Endpoint, error) { return &ends[i], nil }})
			if err != nil {
				t.Fatal(err)
			}
			defer tr.Close()
			transports[i] = tr
			ends[1-i].other.Store(tr)
		}
		a, b := transports[0], transports[1]
		time.Sleep(time.Minute)

		const frames = 80
		ends[0].sent[kindHello].Store(0)
		ends[0].sent[kindData].Store(0)
		for range frames {
			a.Send("b", []byte("ping"))
			time.Sleep(750 * time.Millisecond)
		}
		hellos, packets := ends[0].sent[kindHello].Load(), ends[0].sent[kindData].Load()
		if hellos > 8 || packets > frames+1 || !a.Up("b") {
			t.Errorf("a minute took %d hellos and %d packets for %d frames; up: %v", hellos, packets, frames, a.Up("b"))
		}

		ends[0].other.Store(nil)
		ends[1].other.Store(nil)
		time.Sleep(time.Minute)
		if a.Up("b") || b.Up("a") {
			t.Error("the silence was not noticed")
		}
		ends[0].other.Store(b)
		ends[1].other.Store(a)
		time.Sleep(helloInterval)
		synctest.Wait()
		if !a.Up("b") || !b.Up("a") {
			t.Error("the link has not returned within a second")
		}
	})
}
