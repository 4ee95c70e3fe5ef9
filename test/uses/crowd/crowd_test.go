//go:build integration

package crowd

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/system/mqtt"
)

// A cell is one case of the generated test.
type cell struct {
	protocol
	distance      time.Duration
	fault         fault
	size, rooms   int
	sharesOneUser bool
}

// cells combines each protocol with each distance and fault. The distant ones take longer than any client waits.
// Outside the extended tests, a protocol gets two of its eight combinations, which differ from protocol to protocol.
func cells() (all []cell) {
	distant := testsize.Pick(300*time.Millisecond, 20*time.Millisecond)
	for i, p := range protocols {
		for j, f := range []fault{healthy, slow, failing, hanging} {
			c := cell{protocol: p, fault: f, size: testsize.Pick(30, 1000), rooms: 20, sharesOneUser: (i+j)%2 == 1}
			for k, distance := range []time.Duration{time.Millisecond, distant} {
				c.distance = distance
				if testsize.Extended() || j == (i+k)%4 {
					all = append(all, c)
				}
			}
		}
	}
	large := cell{protocol: protocols[2], distance: 20 * time.Millisecond, fault: healthy, size: 40, rooms: 200}
	return append(all, large)
}

func (c cell) members() (crowd, inBadRoom []member) {
	for i := range c.size {
		m := member{id: fmt.Sprint("m", i), user: fmt.Sprint("user", i)}
		if c.sharesOneUser {
			m.user = "fleet"
		}
		for room := range c.rooms {
			m.rooms = append(m.rooms, fmt.Sprintf("room.ok.%d", (i+room*7)%(7*c.rooms)))
		}
		crowd = append(crowd, m)
		if c.fault != healthy && i%3 == 0 {
			inBadRoom = append(inBadRoom, member{id: "x" + m.id, user: m.user, rooms: []string{"room." + faulty}})
		}
	}
	return crowd, inBadRoom
}

// timeFor returns the time in which a number of questions must be answered.
func (c cell) timeFor(questions int) time.Duration {
	ideal := time.Duration(questions) * c.distance / allowedCalls
	if c.fault != healthy { // the room may have half of the calls, and more until its first timeouts
		return ideal*25/10 + 5*time.Second
	}
	return ideal*13/10 + time.Second
}

func TestGeneratedCrowdsComeBackAfterARestart(t *testing.T) {
	for _, c := range cells() {
		t.Run(fmt.Sprintf("%s/%d rooms/%v/%s", c.name, c.rooms, c.distance, c.fault), func(t *testing.T) {
			withSite(t, "", c.run)
		})
	}
}

func (c cell) run(t *testing.T, s *site) {
	crowd, inBadRoom := c.members()
	if c.stores {
		for _, m := range append(inBadRoom, crowd...) {
			d := mqtt.Open(t, mqttAddr, 5, m.connect(true))
			d.SubscribeAll(m.filters()...)
			d.Disconnect()
		}
		time.Sleep(time.Second)
	}
	s.Stop()
	s.set(c.distance, c.fault)
	s.Start()

	needed := c.size * c.rooms
	limit := c.timeFor(needed * 3 / 2)
	ctx, cancel := context.WithTimeout(t.Context(), limit+10*time.Minute)
	defer cancel()
	var others sync.WaitGroup
	defer others.Wait()
	for _, m := range inBadRoom {
		others.Go(func() {
			if _, err := c.comeBack(ctx, s, m); err != nil {
				t.Errorf("%s is not back after the room's recovery: %v", m.id, err)
			}
		})
	}

	var members sync.WaitGroup
	var back, retries atomic.Int64
	began := time.Now()
	inTime, stop := context.WithTimeout(ctx, limit)
	defer stop()
	for _, m := range crowd {
		members.Go(func() {
			failed, err := c.comeBack(inTime, s, m)
			retries.Add(failed)
			if err == nil {
				back.Add(1)
			}
		})
	}
	members.Wait()
	took, asked := time.Since(began), s.questions("room.ok")
	maxAsked := needed
	// A client that gives up loses its answers. How many those are depends on where its timeout falls in its turn.
	if retries.Load() > 0 {
		maxAsked = needed * 3 / 2
	}
	report := t.Logf
	if int(back.Load()) < c.size || took > c.timeFor(asked) || asked > maxAsked {
		report = t.Errorf
	}
	report("%d of %d are back after %v (limit: %v) and %d retries, with %d questions for %d", back.Load(), c.size,
		took, c.timeFor(asked), retries.Load(), asked, needed)
	s.change(func() {
		if s.peak > allowedCalls {
			t.Errorf("%d questions ran at once", s.peak)
		}
		s.fault = healthy
	})
}
