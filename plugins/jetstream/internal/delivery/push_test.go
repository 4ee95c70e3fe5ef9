package delivery

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestFlowControl(t *testing.T) {
	t.Parallel()
	t.Run("spec 06 #100 flow control window grows with replies", func(t *testing.T) {
		f := newFlowControl()
		const size = 100<<10 + 60 // a message of 100 KiB with its subjects
		asked, messages := 0, 0
		for !f.stalled() {
			messages++
			if f.sent(size) {
				asked = messages
				f.requested("first")
			}
		}
		if asked != 11 || messages != 21 {
			t.Errorf("asked after %d messages and stalled after %d", asked, messages)
		}
		if f.confirm("other") || !f.stalled() {
			t.Error("a response on another subject counted")
		}
		if !f.confirm("first") || f.confirm("first") || f.stalled() || f.unconfirmed != 10*size {
			t.Errorf("%d bytes are unconfirmed after the response", f.unconfirmed)
		}
		for window := 4 << 20; window <= 64<<20; window *= 2 {
			if f.window != min(window, 32<<20) {
				t.Errorf("the window is %d, want %d", f.window, window)
			}
			f.requested("again")
			f.confirm("again")
		}
	})
}

func TestRateLimitSpacesMessages(t *testing.T) {
	t.Parallel()
	const size = 100 << 10
	start := int64(1e18)
	var p pacer
	p.setRate(8_192_000, 1<<20)
	sent := 0
	for now := start; sent < 20; sent++ {
		due := p.due(1, size, 0, now)
		if due > now {
			if sent < 10 {
				t.Fatalf("message %d waits", sent)
			}
			if p.due(1, size, 0, due-int64(time.Millisecond)) <= due-int64(time.Millisecond) {
				t.Fatalf("message %d can go before it is due", sent)
			}
		}
		now = due
		p.sent(size, 0, now)
		want := start + int64(sent-9)*int64(100*time.Millisecond)
		if sent >= 10 && (now > want || now < want-int64(30*time.Millisecond)) {
			t.Errorf("message %d was sent after %v", sent, time.Duration(now-start))
		}
	}
	if due := p.due(1, 5<<20, 0, start+int64(time.Hour)); due != start+int64(time.Hour) {
		t.Error("a message larger than the burst never goes")
	}
}

func TestReplayKeepsOriginalIntervals(t *testing.T) {
	t.Parallel()
	start := int64(1e18)
	p := pacer{replayUntil: 3}
	for i, c := range []struct{ stored, want time.Duration }{{0, 0}, {50, 50}, {170, 170}, {1000, 170}} {
		due := max(p.due(uint64(i+1), 1, int64(c.stored), start+int64(c.want)), 0)
		if due != start+int64(c.want) {
			t.Errorf("message %d is due after %v, want %v", i+1, time.Duration(due-start), c.want)
		}
		p.sent(1, int64(c.stored), due)
	}
}

func TestFlowControlAsksAgainBehindALargeMessage(t *testing.T) {
	t.Parallel()
	p := NewPush(new(fakeConsumer), new(Outbox), 0)
	p.Configure(new(api.ConsumerConfig))
	p.out.Open()
	p.flow.sent(minWindow)
	p.requestFlow()
	p.flow.sent(3 * minWindow)
	p.ConfirmFlow(p.flow.reply)
	p.ConfirmFlow(p.flow.reply)
	if p.flow.stalled() || len(p.out.Messages) != 2 {
		t.Errorf("%+v after %d requests", p.flow, len(p.out.Messages))
	}
}
