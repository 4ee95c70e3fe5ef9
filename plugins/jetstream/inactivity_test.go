package jetstream

import (
	"testing"
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

func TestDistantTimesDoNotOverflow(t *testing.T) {
	t.Parallel()
	c := startStream(t, `{"name":"S","subjects":["s.>"]}`)
	c.consumer("C", `"inactive_threshold":9223372036854775807,"pause_until":"9999-01-01T00:00:00Z"`)
	c.pull("C", `{"expires":9223372036854775807}`)
	c.pull("C", `{"no_wait":true}`).expect("404 No Messages")
	if i := c.info("C"); !i.Paused || i.NumWaiting != 1 {
		t.Errorf("%+v", i)
	}
}

func TestInactiveThresholdCountsFromTheEndOfTheLastDelivery(t *testing.T) {
	t.Parallel()
	for _, end := range []string{"+ACK", "+TERM", "reset"} {
		t.Run(end, func(t *testing.T) {
			t.Parallel()
			_, c := startManualStream(t)
			c.store("s.1")
			c.consumer("C", `"ack_policy":"explicit","inactive_threshold":2000000000,"ack_wait":3600000000000`)
			m := c.pull("C", "").expect("s.1")
			c.clock.Advance(time.Minute)
			for range 20 { // each makes the consumer look at the clock
				c.info("C")
			}
			if end == "reset" {
				c.call("CONSUMER.RESET.S.C", "", new(api.ConsumerResetResponse))
			} else {
				c.ack(m, end)
			}
			ended := c.clock.Now()
			c.await("the consumer to go", 50*time.Millisecond, func() bool {
				var r api.ConsumerNamesResponse
				c.call("CONSUMER.NAMES.S", "", &r)
				return r.Total == 0
			})
			if took := c.clock.Now().Sub(ended); took < 2*time.Second || took > 10*time.Minute {
				t.Errorf("it went after %v", took)
			}
		})
	}
}
