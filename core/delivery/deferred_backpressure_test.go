package delivery

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/netio"
)

func TestRouteWithASlowBurstIsReadAgainBeforeTheRequestsInItTimeOut(t *testing.T) {
	t.Parallel()
	const burst, perMessage, askTimeout = 400, 10 * time.Millisecond, 2 * time.Second
	synctest.Test(t, func(t *testing.T) {
		queue := &deferredQueue{progressed: make(chan struct{}, burst), added: burst, slowMessages: burst}
		route := &deferrer{
			from:  &profile{dispatcher: new(Dispatcher), sendsFor: forPeer, shared: true, link: new(netio.Link)},
			queue: queue,
		}
		waited := make(chan time.Duration, 1)
		go func() {
			began := time.Now()
			route.applyBackpressure()
			waited <- time.Since(began)
		}()
		for range burst {
			time.Sleep(perMessage)
			queue.delivered.Add(1)
			queue.progressed <- struct{}{}
		}
		if got := <-waited; got == 0 || got > askTimeout*3/4 {
			t.Errorf("the route has waited for %v, and a request behind the burst has %v", got, askTimeout)
		}
	})
}
