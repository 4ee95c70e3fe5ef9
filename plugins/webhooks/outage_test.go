package webhooks_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/test/kit/testsize"
	"github.com/trellismq/trellis/test/kit/vnet"
)

// A fault is a status code, or a failure of the transport.
type fault string

var (
	ownFaults   = []fault{"400", "413", "422", "500"}
	pauseFaults = []fault{"429", "503"}
	pathFaults  = []fault{"301", "401", "403", "404", "408", "502", "504", "522", "closed", "garbage", "silent"}
)

func (f fault) inflict(w http.ResponseWriter, got request) {
	switch f {
	case "silent":
		<-got.Context().Done()
	case "closed", "garbage":
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			return
		}
		if f == "garbage" {
			fmt.Fprint(conn, "220 mail\r\n\r\n")
		}
		conn.Close()
	default:
		status, _ := strconv.Atoi(string(f))
		w.WriteHeader(status)
	}
}

// faultCase has numbered messages. A fault hits the first ones, until the receiver recovers.
type faultCase struct {
	fault         fault
	messages, hit int
	recoversAfter time.Duration // 0 is never
	concurrency   int
	keys          int // of order_by; 0 is no order
}

// faultCases returns each fault in each extent. The default size draws two extents, with a layout each.
func faultCases() (cases []faultCase) {
	random := rand.New(rand.NewPCG(1, 2))
	layouts := [][2]int{{1, 0}, {8, 0}, {1, 12}, {8, 12}}
	for _, f := range slices.Concat(ownFaults, pauseFaults, pathFaults) {
		extents := []faultCase{
			{messages: 1, hit: 1, recoversAfter: 12 * time.Second},
			{messages: 20, hit: 20, recoversAfter: 80 * time.Second},
			{messages: 20, hit: 1},
			{messages: 20, hit: 9},
		}
		for _, extent := range random.Perm(len(extents))[:testsize.Pick(2, len(extents))] {
			c := extents[extent]
			for _, i := range random.Perm(len(layouts))[:testsize.Pick(1, len(layouts))] {
				c.fault, c.concurrency, c.keys = f, layouts[i][0], layouts[i][1]
				cases = append(cases, c)
			}
		}
	}
	return append(cases,
		faultCase{fault: "504", messages: 20, hit: 20, recoversAfter: 30 * time.Second, concurrency: 8, keys: 1},
		faultCase{fault: "504", messages: 300, hit: 300, recoversAfter: 6 * time.Minute, concurrency: 8},
		faultCase{fault: "502", messages: 20, hit: 1, concurrency: 1},
		faultCase{fault: "404", messages: 100, hit: 60, concurrency: 8})
}

func TestFailuresUseUpDeliveriesOnlyOfTheMessagesThatCauseThem(t *testing.T) {
	for _, c := range faultCases() {
		name := fmt.Sprintf("%s for %d of %d, concurrency %d, %d keys",
			c.fault, c.hit, c.messages, c.concurrency, c.keys)
		t.Run(name, func(t *testing.T) { vnet.Test(t, c.run) })
	}
}

func (c faultCase) run(t *testing.T) {
	var hasRecovered atomic.Bool
	var mu sync.Mutex
	var accepted []int
	acceptedSoFar := func() []int {
		mu.Lock()
		defer mu.Unlock()
		return slices.Clone(accepted)
	}
	r := newReceiver(t).start(func(w http.ResponseWriter, got request) {
		number, err := strconv.Atoi(strings.Fields(got.body)[1])
		if err != nil {
			return
		}
		if number < c.hit && !hasRecovered.Load() {
			c.fault.inflict(w, got)
			return
		}
		mu.Lock()
		defer mu.Unlock()
		accepted = append(accepted, number)
	})
	s := startSite(t, 1, endpoints(r.endpoint("billing",
		fmt.Sprint(`retry: "1s", timeout: "1s", concurrency: `, c.concurrency))))
	metadata, keys := map[string]string{"trellis.dead_letter": "dead.billing"}, c.messages
	if c.keys > 0 {
		metadata["trellis.order_by"] = "subject"
		keys = c.keys
	}
	s.create(jetstream.ConsumerConfig{Durable: "billing", MaxDeliver: 2, Metadata: metadata})
	for i := range c.messages {
		s.publish(fmt.Sprint(i%keys, i))
	}

	dead := 0
	switch {
	case slices.Contains(ownFaults, c.fault):
		dead = c.hit
		s.last().Log.Await("A delivery of a webhook has failed")
	case c.recoversAfter > 0:
		time.Sleep(c.recoversAfter)
		s.awaitMetric("up", "billing", "0")
		if got := len(r.all()); got > 40+int(c.recoversAfter.Seconds()) {
			t.Errorf("the receiver got %d requests during its outage", got)
		}
		hasRecovered.Store(true)
	case slices.Contains(pauseFaults, c.fault):
		s.trickleUntil(func() bool { return len(acceptedSoFar()) >= keys-c.hit })
		hasRecovered.Store(true)
	default:
		dead = c.hit
		s.trickleUntil(func() bool { return s.metric("exhausted_total", "billing") == strconv.Itoa(dead) })
	}
	s.awaitDone("billing")
	s.awaitDeadLetters(uint64(dead))
	got := acceptedSoFar()
	if len(got) != c.messages-dead {
		t.Errorf("the receiver has accepted %v, want %d messages", got, c.messages-dead)
	}
	next := make(map[int]int) // by key
	for _, number := range got {
		if number < next[number%keys] {
			t.Errorf("%d is repeated or out of order in %v", number, got)
		}
		next[number%keys] = number + 1
	}
}

// trickleUntil publishes a message that the receiver takes every few seconds.
func (s *site) trickleUntil(isDone func() bool) {
	s.t.Helper()
	for start := time.Now(); !isDone(); time.Sleep(5 * time.Second) {
		if time.Since(start) > 10*time.Minute {
			s.t.Fatal("the endpoint is stuck")
		}
		s.publish("other traffic")
	}
}

func TestWrongSecretIsReportedAndLosesNothing(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t).start(func(w http.ResponseWriter, got request) {
			if got.verify(otherSecret) != nil {
				w.WriteHeader(http.StatusUnauthorized)
			}
		})
		s := startSite(t, 3, endpoints(r.endpoint("billing", "")))
		s.createConsumer("billing", 1)
		const messages = 100
		s.awaitDoctor()
		for i := range messages {
			s.publish(fmt.Sprint(i))
		}
		s.last().Log.Await("HTTP 401 Unauthorized")
		s.awaitDoctor("billing", "HTTP 401 Unauthorized")
		s.reload(endpoints(r.endpoint("billing", `secrets: "`+otherSecret+`"`)))
		s.expectDeliveries("billing", messages)
		s.awaitDeadLetters(0)
	})
}

func TestRetryAfterIsObeyedWithEveryFailure(t *testing.T) {
	for _, status := range []int{403, 413, 500, 502, 504} {
		t.Run(strconv.Itoa(status), func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				var hasFailed atomic.Bool
				r := newReceiver(t).start(func(w http.ResponseWriter, _ request) {
					isRepeat := hasFailed.Swap(true)
					if !isRepeat {
						w.Header().Set("Retry-After", "20")
						w.WriteHeader(status)
					}
				})
				s := startSite(t, 1, endpoints(r.endpoint("billing", `retry: "1s", concurrency: 1`)))
				s.createConsumer("billing", 2)
				s.publish("a", "b")
				got := r.await(3)
				if wait := got[2].at.Sub(got[0].at); got[2].body != "a" || wait < 20*time.Second {
					t.Errorf("the third request has %q, after %v", got[2].body, wait)
				}
			})
		})
	}
}

func TestReceiverThatRefusesEverySecondMessageKeepsItsRate(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		var accepted atomic.Int32
		r := newReceiver(t).start(func(w http.ResponseWriter, got request) {
			time.Sleep(time.Millisecond)
			if strings.HasSuffix(got.body, "unknown") {
				w.WriteHeader(http.StatusNotFound)
				return
			}
			accepted.Add(1)
		})
		s := startSite(t, 1, endpoints(r.endpoint("billing", "")))
		const pairs = 300
		for range pairs {
			s.publish("a unknown", "a known")
		}
		s.create(jetstream.ConsumerConfig{Durable: "billing"})
		r.await(1)
		time.Sleep(4 * time.Second)
		if got := accepted.Load(); got != pairs {
			t.Errorf("%d of %d messages have arrived", got, pairs)
		}
	})
}

func TestReceiverThatIsPartlyDownCausesNoDeadLetters(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		attempts := make(map[int]int)
		r := newReceiver(t).start(func(w http.ResponseWriter, got request) {
			number, _ := strconv.Atoi(got.body)
			mu.Lock()
			defer mu.Unlock()
			attempts[number]++
			failures := number % 2
			if number == 20 {
				failures = 5
			}
			if attempts[number] <= failures {
				w.WriteHeader(http.StatusBadGateway)
			}
		})
		s := startSite(t, 1, endpoints(r.endpoint("billing", "concurrency: 1")))
		s.createConsumer("billing", 1)
		s.publish("0")
		r.await(1)
		for i := 1; i <= 60; i++ {
			s.publish(fmt.Sprint(i))
			time.Sleep(100 * time.Millisecond)
		}
		s.awaitDone("billing")
		mu.Lock()
		got := attempts[20]
		mu.Unlock()
		if got != 6 {
			t.Errorf("the message that fails five times was sent %d times", got)
		}
		s.awaitDeadLetters(0)
	})
}

func TestRequestMayTakeLongerThanAckWait(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t).start(func(http.ResponseWriter, request) { time.Sleep(50 * time.Second) })
		s := startSite(t, 1, endpoints(r.endpoint("billing", `timeout: "1m"`)))
		s.createConsumer("billing", 1)
		s.publish("a")
		time.Sleep(50 * time.Second)
		s.expectDeliveries("billing", 1)
		s.awaitDeadLetters(0)
	})
}
