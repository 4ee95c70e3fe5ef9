package stantest

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
	"github.com/trellismq/trellis/test/kit/wrongclock"
)

func TestAckWaitIgnoresTheClock(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		f, wall := newFixture(t, "memory", nil), new(wrongclock.Clock)
		f.options.Clock = wall
		r := f.start().raw("me")
		s := r.subscribe(subRequest{AckWaitInSecs: 10})
		r.publish("foo", 1)
		s.expect(0, 1)
		for i, offset := range []time.Duration{time.Hour, -time.Hour} {
			wall.Set(offset)
			time.Sleep(9 * time.Second)
			s.expectNone()
			s.expect(uint32(i+1), 1)
		}
	})
}
