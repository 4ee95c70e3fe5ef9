package engine_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/test/kit/wrongclock"
)

// onWrongClock makes a server use a clock that can jump. Its time then passes with sleep.
func (s *server) onWrongClock(c *wrongclock.Clock) {
	s.options.Clock = c
	s.reboot()
}

// serverWithWrongClock is serverWith on a clock that can jump.
func serverWithWrongClock(t *testing.T, settings engine.Settings, subjects ...string) (*server, *wrongclock.Clock) {
	s, c := newServer(t), new(wrongclock.Clock)
	s.onWrongClock(c)
	s.create("S", settings)
	s.publish(subjects...)
	return s, c
}

// sleep lets the bubble's time pass, and the engines finish their work.
func sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

var jumps = []time.Duration{time.Hour, -time.Hour}

func TestJumpOfTheClockChangesNoDuration(t *testing.T) {
	t.Parallel()
	for name, then := range map[string]func(*server){ // each takes two seconds
		"running":             func(*server) { sleep(2 * time.Second) },
		"restart at once":     func(s *server) { s.reboot(); sleep(2 * time.Second) },
		"crash when idle":     func(s *server) { sleep(2 * time.Second); s.crash() },
		"crash after a write": func(s *server) { s.try("a", withID("a")); s.crash(); sleep(2 * time.Second) },
	} {
		for _, jump := range jumps {
			subtest(t, fmt.Sprint(name, " ", jump), func(t *testing.T) {
				s, c := serverWithWrongClock(t, engine.Settings{MaxAge: 30 * time.Second, Duplicates: 20 * time.Second})
				s.try("a", withID("a"))
				s.try("b", expiring(10*time.Second))
				s.expect(s.consumer("c", engine.ConsumerSettings{AckWait: 15 * time.Second}), 1, 1)
				sleep(time.Second)
				c.Set(jump)
				then(s)
				consumer := s.stream.Consumer("c")
				want(t, "left of the ack wait", consumer.State().Patience.Sub(c.Now()), 12*time.Second)
				want(t, "age of the delivery", c.Now().Sub(consumer.Backup(9).Unsettled[0].Given), 3*time.Second)

				sleep(6 * time.Second)
				want(t, "messages after 9 s", s.contents(), "1:a 2:b")
				sleep(2 * time.Second)
				want(t, "messages after 11 s", s.contents(), "1:a")
				s.expect(consumer, 9)
				sleep(5 * time.Second)
				s.expect(consumer, 9, 1)
				want(t, "retry after 16 s", s.outcomes(batchOf("a#a")), "1d")
				sleep(5 * time.Second)
				want(t, "retry after 21 s", s.outcomes(batchOf("a#a")), "3")
				s.crash()
				sleep(8 * time.Second)
				want(t, "messages after 29 s", s.contents(), "1:a 3:a")
				sleep(21 * time.Second)
				want(t, "messages after 50 s", s.contents(), "3:a")
				sleep(2 * time.Second)
				want(t, "messages after 52 s", s.contents(), "")
			})
		}
	}
}

func TestIdleStreamStoresEachJumpOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, c := serverWithWrongClock(t, engine.Settings{}, "a")
		wait := func() { sleep(5 * time.Second) }
		want(t, "writes without a jump", len(s.writesDuring(wait)), 0)
		for _, offset := range []time.Duration{time.Hour, 0, -time.Hour} {
			c.Set(offset)
			want(t, "writes after a jump", len(s.writesDuring(wait)), 1)
			want(t, "later writes", len(s.writesDuring(wait)), 0)
		}
		s.stop()
		s.start()
		c.Set(0)
		want(t, "writes of a stream that is not served", len(s.writesDuring(func() { wait(); s.stop() })), 0)
	})
}

func TestNewLeaderDoesNotTakeAJumpForElapsedTime(t *testing.T) {
	t.Parallel()
	for _, jump := range jumps {
		subtest(t, fmt.Sprint(jump), func(t *testing.T) {
			g, _ := newGroup(t, engine.Settings{MaxAge: 10 * time.Second}, 0)
			c := new(wrongclock.Clock)
			for range 2 {
				m := g.newMember()
				m.onWrongClock(c)
				m.attach(func(o *engine.ReplicaOptions) { o.Founder = true })
			}
			first, second := g.members[0], g.members[1]
			g.elect(first)
			first.publish("a")
			g.elect(second) // which has nothing to do before the jump
			c.Set(jump)
			sleep(2 * time.Second)
			g.elect(first)
			sleep(7 * time.Second)
			want(t, "messages after 9 s", second.contents(), "1:a")
			sleep(2 * time.Second)
			want(t, "messages after 11 s", second.contents(), "")
			g.wantEqual()
		})
	}
}

func TestTimeInSuspendAgesMessages(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, c := serverWithWrongClock(t, engine.Settings{MaxAge: time.Hour}, "a")
		c.Suspend(time.Hour - 10*time.Second)
		sleep(9 * time.Second)
		want(t, "messages before their age limit", s.contents(), "1:a")
		sleep(2 * time.Second)
		want(t, "messages after it", s.contents(), "")
	})
}

func TestPauseEndsAtItsWallTime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, c := serverWithWrongClock(t, engine.Settings{}, "a")
		paused := s.consumer("paused", engine.ConsumerSettings{Paused: c.Now().Add(time.Hour)})
		s.expect(paused, 1)
		s.expect(s.consumer("idle", engine.ConsumerSettings{Start: engine.StartWithNew}), 1)
		c.Set(time.Hour - 10*time.Second)
		sleep(9 * time.Second)
		want(t, "woken during the pause", s.woken(), "[]")
		sleep(2 * time.Second)
		want(t, "woken after it", s.woken(), "[paused]")
		s.expect(paused, 1, 1)
	})
}

func TestAckWaitEndsAlthoughTheClockWasSetBackDuringAStop(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s, c := serverWithWrongClock(t, engine.Settings{}, "a")
		sleep(time.Minute)
		s.expect(s.consumer("c", engine.ConsumerSettings{AckWait: 10 * time.Second}), 1, 1)
		s.stop()
		c.Set(-time.Minute)
		s.reboot()
		consumer := s.stream.Consumer("c")
		want(t, "left of the ack wait", consumer.State().Patience.Sub(c.Now()), 10*time.Second)
		s.expect(consumer, 1)
		sleep(9 * time.Second)
		want(t, "woken early", s.woken(), "[]")
		sleep(2 * time.Second)
		want(t, "woken", s.woken(), "[c]")
		s.expect(consumer, 1, 1)
	})
}

func TestCopiedMessageAgesFromItsOwnTime(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		maxAge, ttl, age time.Duration // which leave the message ten seconds
	}{
		"age limit":               {maxAge: time.Minute, age: 50 * time.Second},
		"TTL":                     {ttl: time.Minute, age: 50 * time.Second},
		"TTL of a future message": {ttl: 10 * time.Second, age: -time.Hour},
	} {
		for _, jump := range []time.Duration{0, time.Hour} {
			subtest(t, fmt.Sprint(name, " after a jump of ", jump), func(t *testing.T) {
				s, c := serverWithWrongClock(t, engine.Settings{MaxAge: test.maxAge})
				s.try("a", func(m *engine.Message) { m.Refusals[engine.OnArrival] = errFrontend }) // starts its clock
				c.Set(jump)
				sleep(2 * time.Second)
				at := c.Now().Add(-test.age).UnixNano()
				want(t, "time", s.try("a", func(m *engine.Message) { m.Time, m.TTL = at, test.ttl }).Time, at)
				s.crash()
				sleep(9 * time.Second)
				want(t, "messages after 9 s", s.contents(), "1:a")
				sleep(2 * time.Second)
				want(t, "messages after 11 s", s.contents(), "")
			})
		}
	}
}
