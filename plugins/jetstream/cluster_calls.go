package jetstream

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/replication/transport"
)

// The notifications between servers.
const (
	methodPulls         = "js.pulls"
	methodStepDown      = "js.stepdown"
	methodMirrorCurrent = "js.mirror_current"
	methodMirrorStopped = "js.mirror_stopped"
	methodStreamStopped = "js.stream_stopped"
	methodStreamResumed = "js.stream_resumed"
)

// calls are the calls between the JetStream servers.
type calls struct {
	request       *transport.Method[*forwardedRequest, forwardedResponse]
	list          *transport.Method[*[]meta.ID, map[meta.ID]describedStream]
	usage         *transport.Method[*string, serverUsage]
	stopped       *transport.Method[*meta.ID, bool]
	clock         *transport.Method[*struct{}, clockResponse]
	shutdownNeeds *transport.Method[*struct{}, int32]
	holdAtSpoke   *transport.Method[*hold.Request, struct{}]
	holdAtHubs    *transport.Method[*hold.Request, struct{}]
	takeUnstored  *transport.Method[*unstoredRequest, unstoredPage]
	offerUnstored *transport.Method[*unstoredOffer, struct{}]
	isLoading     *transport.Method[*storeGrant, bool]
	checkMove     *transport.Method[*moveCheck, string]
}

func (c *cluster) newCalls() calls {
	return calls{
		request: newCall(c, "js.request", c.execute), list: newCall(c, "js.list", c.describeStreams),
		usage: newCall(c, "js.usage", c.accountUsage), stopped: newCall(c, "js.stopped", c.awaitStopped),
		clock:         newCall(c, "js.clock", c.tellTime),
		shutdownNeeds: newCall(c, "js.shutdown_needs", c.reportNeeds),
		holdAtSpoke:   newCall(c, "js.hold_at_spoke", c.holdAtSpoke),
		holdAtHubs:    newCall(c, "js.hold_at_hubs", c.holdAtHubs),
		takeUnstored:  newCall(c, "js.take_unstored", c.giveUnstored),
		offerUnstored: newCall(c, "js.offer_unstored", c.acceptUnstored),
		isLoading:     newCall(c, "js.is_loading", c.isLoading),
		checkMove:     newCall(c, "js.check_move", c.checkMove),
	}
}

// newCall returns a method whose calls end when JetStream closes, and are waited for.
func newCall[Request, Response any](
	c *cluster, name string, serve func(context.Context, *Request) Response,
) *transport.Method[*Request, Response] {
	handle := func(ctx context.Context, request *Request) (none Response, err error) {
		if request == nil {
			return none, errors.New("the request is empty")
		}
		if !c.js.beginTask() {
			return none, errors.New("JetStream is stopping")
		}
		defer c.js.tasks.Done()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(c.js.ctx, cancel)()
		return serve(ctx, request), nil
	}
	return transport.NewMethod(c.Transport, name, transport.JSON, handle)
}

func (c *cluster) serveCalls() {
	c.calls.request.Serve()
	c.calls.list.Serve()
	c.calls.usage.Serve()
	c.calls.stopped.Serve()
	c.calls.clock.Serve()
	c.calls.shutdownNeeds.Serve()
	c.calls.holdAtSpoke.Serve()
	c.calls.holdAtHubs.Serve()
	c.calls.takeUnstored.Serve()
	c.calls.offerUnstored.Serve()
	c.calls.isLoading.Serve()
	c.calls.checkMove.Serve()
	c.Transport.OnNotify(methodStreamStopped, c.receiveStreamStopped)
	c.Transport.OnNotify(methodStreamResumed, c.receiveStreamResumed)
	c.Transport.OnNotify(methodPulls, c.receivePulls)
	c.Transport.OnNotify(methodStepDown, c.receiveStepDown)
	c.Transport.OnNotify(methodMirrorCurrent, c.mirrorReceiver(true))
	c.Transport.OnNotify(methodMirrorStopped, c.mirrorReceiver(false))
}

func (c *cluster) stopCalls() {
	c.calls.request.Stop()
	c.calls.list.Stop()
	c.calls.usage.Stop()
	c.calls.stopped.Stop()
	c.calls.clock.Stop()
	c.calls.shutdownNeeds.Stop()
	c.calls.holdAtSpoke.Stop()
	c.calls.holdAtHubs.Stop()
	c.calls.takeUnstored.Stop()
	c.calls.offerUnstored.Stop()
	c.calls.isLoading.Stop()
	c.calls.checkMove.Stop()
	c.Transport.OnNotify(methodStreamStopped, nil)
	c.Transport.OnNotify(methodStreamResumed, nil)
	c.Transport.OnNotify(methodPulls, nil)
	c.Transport.OnNotify(methodStepDown, nil)
	c.Transport.OnNotify(methodMirrorCurrent, nil)
	c.Transport.OnNotify(methodMirrorStopped, nil)
}
