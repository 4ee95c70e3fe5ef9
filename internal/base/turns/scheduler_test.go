package turns

import (
	"math/rand/v2"
	"testing"
	"time"
)

const limit = 64 << 20

func TestFlowsKeepTheirOrderAndNoWriteIsLost(t *testing.T) {
	t.Parallel()
	type entry struct{ flow, number, size int }
	random := rand.New(rand.NewPCG(1, 2))
	s := Scheduler[int, entry]{Limit: limit}
	var offered, entered [8]int
	var active []entry
	enter := func(e entry) {
		if e.number != entered[e.flow] {
			t.Fatalf("flow %d: write %d enters after %d others", e.flow, e.number, entered[e.flow])
		}
		entered[e.flow]++
		active = append(active, e)
	}
	for step := 0; step < 20_000 || len(active) > 0; step++ {
		if step < 20_000 && (len(active) == 0 || random.IntN(2) == 0) {
			flow := random.IntN(len(offered))
			e := entry{flow, offered[flow], 1 + random.IntN(1<<random.IntN(22))}
			offered[flow]++
			if s.Offer(flow, e.size, e) {
				enter(e)
			}
			continue
		}
		s.Done(active[0].flow, active[0].size, time.Duration(random.IntN(20))*time.Millisecond)
		active = active[1:]
		for e, ok := s.Next(); ok; e, ok = s.Next() {
			enter(e)
		}
	}
	if offered != entered || len(s.flows) > 0 || s.active != 0 {
		t.Errorf("offered %v, entered %v; %d flows and %d bytes are left", offered, entered, len(s.flows), s.active)
	}
}

func TestANewFlowPassesTheBacklogOfAnother(t *testing.T) {
	t.Parallel()
	s := Scheduler[string, string]{Limit: limit}
	for range 20 {
		s.Offer("bulk", minWindow, "bulk")
	}
	if !s.Offer("small", 100, "small") {
		t.Error("a small write is held")
	}
	if s.Offer("medium", 2*Small, "medium") {
		t.Error("a write that is not small enters a full window")
	}
	s.Done("bulk", minWindow, 0)
	if next, _ := s.Next(); next != "medium" {
		t.Errorf("the next write is %q", next)
	}
}

// The resource takes a fixed latency, and passes 100 MB a second.
func TestWindowKeepsAResourceBusyWithAShortQueue(t *testing.T) {
	t.Parallel()
	const size, perWrite, writes = 500_000, 5 * time.Millisecond, 2_000
	for _, latency := range []time.Duration{0, 100 * time.Millisecond} {
		s := Scheduler[int, int]{Limit: limit}
		var now, free, took time.Duration
		var active [][2]time.Duration // when each has entered, and when it is done
		var flows []int               // of the same writes
		enter := func(flow int) {
			flows = append(flows, flow)
			free = max(free, now) + perWrite
			active = append(active, [2]time.Duration{now, free + latency})
		}
		for i := range writes {
			if s.Offer(i%2, size, i%2) {
				enter(i % 2)
			}
		}
		var longest time.Duration
		for len(active) > 0 {
			now = active[0][1]
			took = now - active[0][0]
			longest = max(longest, took)
			active = active[1:]
			s.Done(flows[0], size, took)
			flows = flows[1:]
			for flow, ok := s.Next(); ok; flow, ok = s.Next() {
				enter(flow)
			}
		}
		if now > writes*perWrite*11/10 || longest > 2*delayFactor*(latency+perWrite) {
			t.Errorf("with a latency of %v, all writes take %v, and one takes %v", latency, now, longest)
		}
	}
}

// The resource takes 5 ms for each write.
func TestASoleFlowQueuesLongerUntilAnotherArrives(t *testing.T) {
	t.Parallel()
	const size, perWrite = 500_000, 5 * time.Millisecond
	s := Scheduler[string, struct{}]{Limit: limit}
	var queue []time.Duration // for each write that has entered, how long it takes
	enter := func() { queue = append(queue, time.Duration(len(queue)+1)*perWrite) }
	// longestBacklog completes writes of the bulk flow, and calls beside before each.
	longestBacklog := func(writes int, beside func()) (longest time.Duration) {
		for range writes {
			for !s.Holding() {
				if s.Offer("bulk", size, struct{}{}) {
					enter()
				}
			}
			beside()
			longest = max(longest, time.Duration(len(queue))*perWrite)
			s.Done("bulk", size, queue[0])
			queue = queue[1:]
			for _, ok := s.Next(); ok; _, ok = s.Next() {
				enter()
			}
		}
		return longest
	}
	if backlog := longestBacklog(200, func() {}); backlog < soleDelay || backlog > 2*soleDelay {
		t.Errorf("alone, the flow has a backlog of %v", backlog)
	}
	writeSmall := func() {
		s.Offer("small", 100, struct{}{})
		s.Done("small", 100, 0)
	}
	longestBacklog(30, writeSmall) // the window shrinks
	if backlog := longestBacklog(200, writeSmall); backlog > 2*delayFactor*perWrite {
		t.Errorf("beside a small flow, it has a backlog of %v", backlog)
	}
}
