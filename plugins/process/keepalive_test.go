package process

import (
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/trellismq/trellis/sdk/proto/pluginpb"
)

var errTestReset = status.Error(codes.Internal, "stream terminated by RST_STREAM with error code: INTERNAL_ERROR")

// countingStream is an Open stream that counts the broker's messages.
type countingStream struct {
	grpc.BidiStreamingClient[pluginpb.FromBroker, pluginpb.ToBroker]
	sent atomic.Int64
}

func (s *countingStream) Send(*pluginpb.FromBroker) error {
	s.sent.Add(1)
	return nil
}

func keptSession(t *testing.T, fromSDK bool) (*session, *countingStream) {
	stream := new(countingStream)
	s := &session{
		connection: &connection{fromSDK: fromSDK}, stream: stream, over: make(chan struct{}),
		resets: &resetHistory{log: slog.New(slog.DiscardHandler)}, earlyKeepalive: make(chan struct{}),
	}
	t.Cleanup(func() { close(s.over) })
	go s.keepAlive()
	return s, stream
}

func TestAPluginWithoutAKitGetsKeepalivesOnlyAfterAReset(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, stream := keptSession(t, false)
		time.Sleep(time.Hour + time.Second)
		if sent := stream.sent.Load(); sent != 0 {
			t.Errorf("%d keepalives without a proxy", sent)
		}
		s.resets.add(errTestReset)
		time.Sleep(time.Hour)
		if sent := stream.sent.Load(); sent != 180 {
			t.Errorf("%d keepalives in the hour after a reset", sent)
		}
	})
}

func TestASlowPluginKeepsTheSilenceThatMakesItPing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, stream := keptSession(t, true)
		for range 59 {
			s.earlyKeepalive <- struct{}{}
			time.Sleep(time.Second)
		}
		if sent := stream.sent.Load(); sent != 3 {
			t.Errorf("%d keepalives within a minute", sent)
		}
	})
}

func TestOnlyFrequentResetsAreAProblem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := &resetHistory{log: slog.New(slog.DiscardHandler)}
		for range 10 {
			time.Sleep(3 * time.Minute)
			h.add(errTestReset)
			if err := h.problem(); err != nil {
				t.Fatal(err)
			}
		}
		h.add(errTestReset)
		if h.problem() == nil {
			t.Error("three resets in three minutes are not reported")
		}
		time.Sleep(5 * time.Minute)
		if err := h.problem(); err != nil {
			t.Errorf("after five quiet minutes: %v", err)
		}
	})
}
