package state_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/system/mqtt"
)

const (
	crowdSize = 600
	// At this pace, the requests of a crowd take longer than their timeout.
	timePerRequest = 8 * time.Millisecond
)

// crowd connects clean sessions with a consumer and a retained will each, and then makes JetStream slow.
func (s *site) crowd(size int, timePerRequest time.Duration) (clients []*client) {
	for i := range size {
		will := retain(message(fmt.Sprint("will/", i), "gone", 0))
		c := s.open(5, connect{ID: fmt.Sprint("c", i), Will: &will})
		clients = append(clients, c.subscribe(fmt.Sprint("t/", i), 1))
	}
	s.intercept(func(_, _ string) string {
		time.Sleep(timePerRequest)
		return pass
	})
	return clients
}

func vanishAll(clients []*client) {
	for _, c := range clients {
		c.vanish()
	}
}

func TestCrowdLeavesNothingInASlowJetStream(t *testing.T) {
	onSite(t, func(s *site) {
		vanishAll(s.crowd(crowdSize, timePerRequest))
		elapse(3 * crowdSize * timePerRequest)
		s.expectNothingLeft()
		s.equal("warnings", len(s.log.take()), 0)
	})
}

func TestReturningDeviceOvertakesTheCleanUpOfItsCrowd(t *testing.T) {
	inEachCase(t, map[string]bool{"same server": false, "other server": true}, func(s *site, moves bool) {
		next, size := s.node, 1000
		if moves { // the wills then need the API too
			testsize.ExtendedOnly(s.t)
			size = 3000
			next = s.joinCluster()
			next.publish()
		}
		const steps, openRequests = 6, 2 * 64
		vanishAll(s.crowd(size, time.Millisecond))
		c := next.dial(5, connect{ID: fmt.Sprint("c", size-1)})
		// Each of its steps waits for the open requests, but for no others.
		elapse(steps * openRequests * time.Millisecond)
		c.first(mqtt.CONNACK)
		if left := s.count(sessions); left < size/4 {
			s.t.Errorf("the device has waited until only %d sessions were left", left)
		}
		elapse(time.Minute)
		s.repair()
		c.subscribe("t", 1)
		elapse(2 * sweep)
		s.equal("sessions", s.count(sessions), 1)
		s.equal("consumers", len(s.consumers(messages)), 1)
		next.publish(message("t", "1", 1))
		c.receive("t=1 q1")
	})
}

func TestCrowdThatReturnsAtOnceIsAdmitted(t *testing.T) {
	onSite(t, func(s *site) {
		vanishAll(s.crowd(crowdSize, timePerRequest))
		var clients []*client
		for i := range crowdSize {
			clients = append(clients, s.dial(5, connect{ID: fmt.Sprint("c", i)}))
		}
		elapse(5 * crowdSize * timePerRequest)
		for _, c := range clients {
			c.first(mqtt.CONNACK)
		}
		s.equal("sessions", s.count(sessions), crowdSize)
		s.equal("consumers", len(s.consumers(messages)), 0)
	})
}

func TestCrowdGetsThroughAJetStreamThatIsTooSlowForAllOpenRequests(t *testing.T) {
	onSite(t, func(s *site) {
		const timePerRequest = apiTimeout / 100
		s.publish()
		s.intercept(func(_, _ string) string {
			time.Sleep(timePerRequest)
			return pass
		})
		for i := range crowdSize {
			s.dial(5, connect{ID: fmt.Sprint("c", i)})
		}
		elapse(2 * crowdSize * timePerRequest)
		if admitted := s.count(sessions); admitted < crowdSize*3/4 {
			s.t.Errorf("%d of %d devices were admitted", admitted, crowdSize)
		}
	})
}

func TestCrowdLearnsOfASilentJetStreamTogether(t *testing.T) {
	onSite(t, func(s *site) {
		s.publish()
		s.answer("", ignore)
		var clients []*client
		for i := range 2 * crowdSize {
			clients = append(clients, s.dial(4, connect{ID: fmt.Sprint("c", i)}))
		}
		elapse(2 * apiTimeout)
		for _, c := range clients {
			c.expect("CONNACK 0x3", "closed")
		}
		s.log.take()
	})
}

func TestWillsOfACrowdDoNotWaitInTurnForASilentJetStream(t *testing.T) {
	onSite(t, func(s *site) {
		s.joinCluster() // where a retained will first reads its session's record
		watcher := s.open(5, connect{ID: "watcher"}).subscribe("will/#", 0)
		clients := s.crowd(crowdSize, 0)
		s.answer("", ignore)
		vanishAll(clients)
		elapse(5 * apiTimeout)
		s.equal("wills", len(watcher.received.take()), crowdSize)
	})
}

func TestConnectFollowsOneThatIsStillBeingUndone(t *testing.T) {
	onSite(t, func(s *site) {
		s.open(5, persistent("c")).subscribe("t", 1).vanish()
		s.deleteConsumers(messages)
		s.intercept(func(subject, _ string) string {
			if strings.HasPrefix(subject, "CONSUMER.") {
				s.delayCommits("$MQTT.sess.")
				return refusal
			}
			return pass
		})
		s.dial(4, persistent("c")).expect("CONNACK 0x3", "closed")
		c := s.dial(5, persistent("c"))
		c.expect()
		s.repair()
		c.first(mqtt.CONNACK)
	})
}

func TestFailedRemovalOfACleanSessionIsRepeated(t *testing.T) {
	onSite(t, func(s *site) {
		c := s.open(5, connect{ID: "c"}).subscribe("t", 1)
		elapse(sweep) // a sweep reads each record only once
		s.answer("CONSUMER.DELETE", refusal)
		c.vanish()
		s.expectLog("Unable to store the end")
		s.repair()
		elapse(sweep)
		s.expectNothingLeft()
	})
}

func TestShutdownWaitsWhileSessionsAreBeingRemoved(t *testing.T) {
	onSite(t, func(s *site) {
		s.crowd(crowdSize, timePerRequest/2)
		s.restart()
		s.expectNothingLeft()
	})
}
