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
	countedFaults = []fault{"301", "400", "401", "403", "404", "408", "413", "422", "500", "522", "garbage", "silent"}
	pauseFaults   = []fault{"429", "503"}
	gatewayFaults = []fault{"502", "504", "closed"}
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
	name                      string
	fault                     fault
	messages, hit             int
	recoversAfter             time.Duration // 0 is never
	options                   string        // of the endpoint
	keys                      int           // of order_by; 0 is no order
	maxDeliver, maxAckPending int
	hasTraffic                bool // further messages keep arriving

	finding    string        // of doctor, before the recovery
	nextWithin time.Duration // the first success, from the recovery or else the start
	dead       int
	failures   int // the exact number of failed requests, unless it is 0
	inOrder    bool
	unfinished bool // some messages still wait at the end
}

const (
	quick   = `retry: "1s", timeout: "1s"`
	oneSlot = quick + ", concurrency: 1"
)

var namedFaultCases = []faultCase{
	{name: "two 404 in strict order", fault: "404", messages: 3, hit: 2, options: quick, maxDeliver: 3,
		maxAckPending: 1, nextWithin: 6 * time.Second, dead: 2, failures: 6},
	{name: "300 times 404", fault: "404", messages: 301, hit: 300, options: quick, maxDeliver: 3,
		nextWithin: 90 * time.Second, dead: 300, failures: 900},
	{name: "endless retries", fault: "404", messages: 101, hit: 100, options: quick,
		nextWithin: time.Minute, unfinished: true},
	{name: "300 times 400", fault: "400", messages: 301, hit: 300, options: quick, maxDeliver: 1,
		nextWithin: 3 * time.Second, dead: 300, failures: 300},
	{name: "two timeouts", fault: "silent", messages: 2, hit: 2, options: quick, maxDeliver: 1, dead: 2, failures: 2},
	{name: "503 with one slot", fault: "503", messages: 20, hit: 20, recoversAfter: 8 * time.Second,
		options: oneSlot, maxDeliver: 1, inOrder: true},
	{name: "502 with one slot", fault: "502", messages: 20, hit: 20, recoversAfter: 8 * time.Second,
		options: oneSlot, maxDeliver: 1, inOrder: true},
	{name: "twelve seconds of 504", fault: "504", messages: 20, hit: 20, recoversAfter: 12 * time.Second,
		options: quick, maxDeliver: 1},
	{name: "six minutes of 504", fault: "504", messages: 300, hit: 300, recoversAfter: 6 * time.Minute,
		options: quick, maxDeliver: 1, nextWithin: 25 * time.Second},
	{name: "504 with one key", fault: "504", messages: 20, hit: 20, recoversAfter: 2 * time.Minute, options: quick,
		keys: 1, maxDeliver: 1},
	{name: "one 502 with default options", fault: "502", messages: 50, hit: 1, nextWithin: 2 * time.Second,
		unfinished: true},
	{name: "one 502 with one slot", fault: "502", messages: 5, hit: 1, recoversAfter: 2 * time.Minute,
		options: oneSlot, maxDeliver: 1, finding: "HTTP 502 Bad Gateway, for message 1", inOrder: true},
	{name: "25 seconds of 404", fault: "404", messages: 1200, hit: 1200, recoversAfter: 25 * time.Second,
		finding: "HTTP 404", nextWithin: time.Second, unfinished: true},
	{name: "500 to a few messages", fault: "500", messages: 10, hit: 10, recoversAfter: 3 * time.Second,
		finding: "is down, with a backlog of 10: HTTP 500"},
	{name: "wrong secret", fault: "401", messages: 1, hit: 1, recoversAfter: 3 * time.Second,
		finding: "is down, with a backlog of 1: HTTP 401"},
}

// generatedFaultCases returns each fault in each extent. The default size draws two extents, with a layout each.
func generatedFaultCases() (cases []faultCase) {
	random := rand.New(rand.NewPCG(1, 2))
	layouts := [][2]int{{1, 0}, {8, 0}, {1, 12}, {8, 12}}
	extents := [][2]int{{1, 1}, {20, 20}, {20, 1}, {20, 9}}
	for _, f := range slices.Concat(countedFaults, pauseFaults, gatewayFaults) {
		for _, e := range random.Perm(len(extents))[:testsize.Pick(2, len(extents))] {
			for _, l := range random.Perm(len(layouts))[:testsize.Pick(1, len(layouts))] {
				cases = append(cases, generatedFaultCase(f, extents[e][0], extents[e][1], layouts[l][0], layouts[l][1]))
			}
		}
	}
	return cases
}

func generatedFaultCase(f fault, messages, hit, slots, keys int) faultCase {
	c := faultCase{
		name:  fmt.Sprintf("%s for %d of %d, %d slots, %d keys", f, hit, messages, slots, keys),
		fault: f, messages: messages, hit: hit, keys: keys, maxDeliver: 2,
		options: fmt.Sprint(quick, ", concurrency: ", slots),
	}
	switch {
	case slices.Contains(countedFaults, f):
		c.dead = hit
		c.failures = hit * c.maxDeliver
	case hit == messages || slots == 1:
		c.recoversAfter = 80 * time.Second
		c.finding = "is down"
		c.inOrder = slots == 1 && keys == 0
	case slices.Contains(pauseFaults, f):
		c.hasTraffic = true
		c.unfinished = true
	default:
		c.hasTraffic = true
		c.dead = hit
	}
	return c
}

func TestOutagesUseNoDeliveriesAndBadMessagesBlockNoOthers(t *testing.T) {
	for _, c := range slices.Concat(namedFaultCases, generatedFaultCases()) {
		t.Run(c.name, func(t *testing.T) { vnet.Test(t, c.run) })
	}
}

// faultyHandler plays the receiver of a case.
type faultyHandler struct {
	faultCase
	hasRecovered atomic.Bool
	failed       atomic.Int32

	mu       sync.Mutex
	accepted []int
}

func (h *faultyHandler) handle(w http.ResponseWriter, got request) {
	number, err := strconv.Atoi(strings.Fields(got.body)[1])
	if err != nil {
		return
	}
	if number < h.hit && !h.hasRecovered.Load() {
		h.failed.Add(1)
		h.fault.inflict(w, got)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.accepted = append(h.accepted, number)
}

func (h *faultyHandler) acceptedSoFar() []int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.accepted)
}

func (c faultCase) run(t *testing.T) {
	h := &faultyHandler{faultCase: c}
	r := newReceiver(t).start(h.handle)
	s := startSite(t, 1, endpoints(r.endpoint("billing", c.options)))
	metadata, keys := map[string]string{"trellis.dead_letter": "dead.billing"}, c.messages
	if c.keys > 0 {
		metadata["trellis.order_by"] = "subject"
		keys = c.keys
	}
	for i := range c.messages {
		s.publish(fmt.Sprint(i%keys, i))
	}
	s.create(jetstream.ConsumerConfig{
		Durable: "billing", MaxDeliver: c.maxDeliver, MaxAckPending: c.maxAckPending, Metadata: metadata,
	})
	r.await(1)
	if c.recoversAfter > 0 {
		c.sitOutOutage(s, r)
		h.hasRecovered.Store(true)
	}
	unhindered := keys - c.hit // messages that are neither hit nor behind one with their key
	if c.nextWithin > 0 {
		time.Sleep(c.nextWithin)
		if got := h.acceptedSoFar(); len(got) < max(unhindered, 1) {
			t.Fatalf("after %v, the receiver has accepted %v", c.nextWithin, got)
		}
	}
	if c.hasTraffic {
		s.trickleUntil(func() bool {
			return len(h.acceptedSoFar()) >= unhindered && s.metric("exhausted_total", "billing") == fmt.Sprint(c.dead)
		})
	}
	if !c.unfinished {
		s.awaitDone("billing")
	}
	s.awaitDeadLetters(uint64(c.dead))
	if got := int(h.failed.Load()); c.failures > 0 && got != c.failures {
		t.Errorf("%d requests have failed, want %d", got, c.failures)
	}
	c.checkAccepted(t, h.acceptedSoFar(), keys)
}

func (c faultCase) sitOutOutage(s *site, r *receiver) {
	time.Sleep(c.recoversAfter)
	perSecond := 13
	if c.messages < 32 {
		perSecond = 1
	}
	if got := len(r.all()); got > 40+perSecond*int(c.recoversAfter.Seconds()) {
		s.t.Errorf("the receiver got %d requests during its outage", got)
	}
	s.awaitMetric("up", "billing", "0")
	s.awaitDoctor("billing", c.finding)
}

func (c faultCase) checkAccepted(t *testing.T, got []int, keys int) {
	if !c.unfinished && len(got) != c.messages-c.dead {
		t.Errorf("the receiver has accepted %v, want %d messages", got, c.messages-c.dead)
	}
	if c.inOrder {
		keys = 1
	}
	next := make(map[int]int) // by key
	for _, number := range got {
		if number < next[number%keys] {
			t.Fatalf("%d is repeated or out of order in %v", number, got)
		}
		next[number%keys] = number + 1
	}
}

func TestDeletingTheMessageThatBlocksTheOnlySlotLetsOthersPass(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		h := &faultyHandler{fault: "502", hit: 1}
		s := startSite(t, 1, endpoints(newReceiver(t).start(h.handle).endpoint("billing", oneSlot)))
		s.createConsumer("billing", 3)
		s.publish("a 0", "a 1", "a 2")
		s.awaitDoctor("for message 1")
		stream, err := s.js.Stream(t.Context(), "ORDERS")
		check(t, err)
		check(t, stream.DeleteMsg(t.Context(), 1))
		s.awaitDone("billing")
		s.awaitDoctor()
		if got := h.acceptedSoFar(); !slices.Equal(got, []int{1, 2}) {
			t.Errorf("the receiver has accepted %v", got)
		}
	})
}

func TestWithdrawnMessageIsNotRepeatedAndBlocksNoOthers(t *testing.T) {
	withdrawals := map[string]func(*site){
		"deleted message": func(s *site) {
			stream, err := s.js.Stream(s.t.Context(), "ORDERS")
			check(s.t, err)
			check(s.t, stream.DeleteMsg(s.t.Context(), 2))
		},
		"recreated stream": func(s *site) {
			check(s.t, s.js.DeleteStream(s.t.Context(), "ORDERS"))
			s.createStream("ORDERS")
			s.createConsumer("billing", 3)
		},
		"recreated consumer": func(s *site) {
			check(s.t, s.js.DeleteConsumer(s.t.Context(), "ORDERS", "billing"))
			s.create(jetstream.ConsumerConfig{Durable: "billing", FilterSubject: "orders.200"})
		},
	}
	test := func(t *testing.T, status string, withdraw func(*site)) {
		r := newReceiver(t).start(func(w http.ResponseWriter, got request) { fault(got.body).inflict(w, got) })
		s := startSite(t, 1, endpoints(r.endpoint("billing", `concurrency: 1, retry: "1h"`)))
		s.createConsumer("billing", 3)
		s.publish("404", status)
		s.awaitDoctor("for message 2")
		withdraw(s)
		s.publish("200")
		time.Sleep(2 * time.Minute)
		got := r.all()
		if last := got[len(got)-1].body; last != "200" {
			t.Errorf("the last of %d requests has %q", len(got), last)
		}
	}
	for name, withdraw := range withdrawals {
		for _, status := range []string{"502", "503"} {
			t.Run(name+" "+status, func(t *testing.T) {
				vnet.Test(t, func(t *testing.T) { test(t, status, withdraw) })
			})
		}
	}
}

func TestMessagesThatLeaveDuringAnOutageAreNotPostedAfterIt(t *testing.T) {
	withdrawals := map[string]func(*site){
		"purge": func(s *site) {
			stream, err := s.js.Stream(s.t.Context(), "ORDERS")
			check(s.t, err)
			check(s.t, stream.Purge(s.t.Context()))
		},
		"deleted consumer": func(s *site) { check(s.t, s.js.DeleteConsumer(s.t.Context(), "ORDERS", "billing")) },
		"recreated stream": func(s *site) {
			check(s.t, s.js.DeleteStream(s.t.Context(), "ORDERS"))
			s.createStream("ORDERS")
			s.createConsumer("billing", 3)
			s.publish("new", "newer", "newest")
		},
	}
	for name, withdraw := range withdrawals {
		t.Run(name, func(t *testing.T) {
			vnet.Test(t, func(t *testing.T) {
				r := newReceiver(t)
				s := startSite(t, 1, endpoints(r.endpoint("billing", "")))
				s.createConsumer("billing", 3)
				s.publish("old1", "old2", "old3")
				time.Sleep(time.Minute)
				withdraw(s)
				time.Sleep(time.Minute)
				r.start(accept)
				time.Sleep(time.Minute)
				for _, got := range r.all() {
					if strings.HasPrefix(got.body, "old") {
						t.Errorf("%q was posted", got.body)
					}
				}
				s.createConsumer("billing", 3)
				s.publish("later")
				s.awaitDone("billing")
			})
		})
	}
}

// holdDuringOutage returns three servers that hold messages for a receiver that is down.
func holdDuringOutage(t *testing.T) (*site, *receiver) {
	r := newReceiver(t)
	s := startSite(t, 3, endpoints(r.endpoint("billing", "")))
	s.createConsumer("billing", 3)
	s.publish("old1", "old2", "old3")
	time.Sleep(time.Minute)
	return s, r
}

func (s *site) eachLink(change func(*vnet.Link)) {
	for i, server := range s.Servers {
		for _, other := range s.Servers[:i] {
			change(s.Link(server, other))
		}
	}
}

func TestPurgedMessagesAreNotPostedWhileTheClusterStalls(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, r := holdDuringOutage(t)
		stream, err := s.js.Stream(t.Context(), "ORDERS")
		check(t, err)
		check(t, stream.Purge(t.Context()))
		s.eachLink((*vnet.Link).Stall)
		r.start(accept)
		time.Sleep(30 * time.Second) // outlasts the back-off
		s.eachLink((*vnet.Link).Heal)
		time.Sleep(2 * time.Minute)
		for _, got := range r.all() {
			t.Errorf("%q was posted", got.body)
		}
		s.publish("later")
		s.awaitDone("billing")
	})
}

func TestHeldMessagesArePostedInTheEndIfTheConsumerStaysSilent(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s, r := holdDuringOutage(t)
		s.eachLink((*vnet.Link).Stall)
		r.start(accept)
		time.Sleep(5 * time.Minute)
		r.await(3)
		s.eachLink((*vnet.Link).Heal)
	})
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
		s := startSite(t, 3, endpoints(r.endpoint("billing", `retry: "5s"`)))
		s.createConsumer("billing", 10)
		const messages = 100
		s.awaitDoctor()
		for i := range messages {
			s.publish(fmt.Sprint(i))
		}
		s.last().Log.Await("HTTP 401 Unauthorized")
		s.awaitDoctor("billing", "HTTP 401 Unauthorized")
		s.reload(endpoints(r.endpoint("billing", `secrets: "`+otherSecret+`"`)))
		s.awaitDone("billing")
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
				s := startSite(t, 1, endpoints(r.endpoint("billing", `retry: "1s"`)))
				s.createConsumer("billing", 2)
				s.publish("a")
				r.await(1)
				s.publish("b")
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
		s := startSite(t, 1, endpoints(r.endpoint("billing", "concurrency: 2")))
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

func TestDoctorNamesAReceiverThatTakesRequestsAndNeverAnswers(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		var answers atomic.Bool
		r := newReceiver(t).start(func(_ http.ResponseWriter, got request) {
			if !answers.Load() {
				<-got.Context().Done()
			}
		})
		s := startSite(t, 1, endpoints(r.endpoint("billing", `timeout: "1s", retry: "5s"`)))
		s.createConsumer("billing", 100)
		s.publish("a")
		s.awaitDoctor("webhooks:billing is down", "no response within the timeout")
		answers.Store(true)
		s.awaitDoctor()
	})
}
