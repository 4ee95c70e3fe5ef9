//go:build integration

package jscluster

import (
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/testcluster"
	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestDoctorCallsNoConsumerStuckBeforeItsAckWaitOrDelayEnds(t *testing.T) {
	for name, c := range map[string]struct {
		options string
		delay   time.Duration
		minutes int
	}{
		"ack_wait":  {options: `,"ack_wait":600000000000`, minutes: 10},
		"nak delay": {delay: time.Hour, minutes: 60},
	} {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				s := startAlertSite(t, 1, nil)
				s.createHere("S", "")
				s.putConsumer("S", "C", `,"max_ack_pending":1`+c.options)
				s.store("S", 2, 1)
				m, err := s.app.nc.Request("$JS.API.CONSUMER.MSG.NEXT.S.C", nil, testcluster.Patience)
				check(t, err)
				if c.delay > 0 {
					check(t, m.NakWithDelay(c.delay))
				}
				for range c.minutes {
					s.expectWarning("")
					time.Sleep(time.Minute)
				}
				time.Sleep(2 * time.Minute)
				s.expectWarning("is stuck")
			})
		})
	}
}

func TestDoctorCallsAConsumerStuckWhoseClientIgnoresEachRedelivery(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := startAlertSite(t, 1, nil)
		s.createHere("S", "")
		_, err := s.app.nc.Subscribe("work", func(*nats.Msg) {})
		check(t, err)
		s.putConsumer("S", "C", `,"max_ack_pending":1,"deliver_subject":"work"`)
		s.store("S", 2, 1)
		time.Sleep(5 * time.Minute)
		s.expectWarning("is stuck")
	})
}
