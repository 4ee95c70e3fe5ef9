//go:build integration

package flight

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/simkit"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// slow makes a burst of 200 take longer than the timeout.
const slow = 15 * time.Millisecond

func TestSmallCells(t *testing.T) {
	live, stored := path{"publish", subscribers}, path{"publish", stream}
	ingest, deliver := path{"ingest", stream}, path{"deliver", subscribers}
	exported, forwarded := path{"export", importers}, path{"publish", forward}
	fetched := path{"deliver", fetch}
	runCells(t, map[string]cell{
		"a client closes":           {runtime: script, path: live, burst: 50, publisher: closes},
		"it closes during deliver":  {runtime: compiledIn, path: deliver, burst: 50, publisher: closes},
		"a device disconnects":      {runtime: compiledIn, path: live, burst: 50, publisher: disconnects},
		"a device comes back":       {runtime: module, path: stored, burst: 200, delay: slow, publisher: reconnects},
		"a client is pinged":        {runtime: compiledIn, path: live, burst: 2, publisher: pinged},
		"a keep-alive passes":       {runtime: compiledIn, path: deliver, burst: 2, publisher: keptAlive},
		"a slow burst is published": {runtime: process, path: live, burst: 200, delay: slow},
		"a slow burst is stored":    {runtime: module, path: ingest, burst: 200, delay: slow},
		"a slow burst is sourced":   {runtime: compiledIn, path: path{"ingest", source}, burst: 200, delay: slow},
		"a slow burst is fetched":   {runtime: compiledIn, path: fetched, burst: 200, delay: slow},
		"a slow burst is consumed":  {runtime: module, path: path{"consumer", fetch}, burst: 200, delay: slow},
		"a slow burst is routed":    {runtime: compiledIn, path: deliver, burst: 200, delay: slow, routed: true},
		"a routed message hangs":    {runtime: module, path: exported, burst: 50, bad: hangs, badAt: 9, routed: true},
		"a script is shared":        {runtime: script, path: deliver, burst: 2},
		"one message hangs":         {runtime: module, path: live, burst: 50, bad: hangs, badAt: 9},
		"an imported message fails": {runtime: process, path: path{"import", importers}, burst: 50, bad: fails},
		"one message fails":         {runtime: process, path: live, burst: 50, bad: fails, badAt: 9},
		"a reload moves to publish": {runtime: compiledIn, path: ingest, burst: 50, change: movesHook},
		"a reload moves to ingest":  {runtime: compiledIn, path: stored, burst: 50, change: movesHook},
		"a reload meets a forward":  {runtime: compiledIn, path: forwarded, burst: 50, change: movesHook},
		"a reload meets a fetch":    {runtime: compiledIn, path: fetched, burst: 2, change: lowersGrant},
		"a deployment moves":        {runtime: module, path: ingest, burst: 50, change: movesHook, deployed: true},
		"a reload moves a mapping":  {runtime: compiledIn, path: live, burst: 300, change: movesMapping, late: true},
		"a tenant reads users":      {runtime: compiledIn, path: deliver, burst: 50, neighbour: otherTenant},
		"an account reads users":    {runtime: module, path: deliver, burst: 50, neighbour: otherAccount},
		"a subject reads users":     {runtime: compiledIn, path: deliver, burst: 50, neighbour: otherSubject},
	})
}

func TestGeneratedCells(t *testing.T) {
	testsize.ExtendedOnly(t)
	cells := make(map[string]cell)
	for _, seed := range simkit.Seeds(20) {
		cells[fmt.Sprint("seed ", seed)] = generate(seed)
	}
	runCells(t, cells)
}

// runCells runs more cells at once than t.Parallel would, because they mostly wait.
func runCells(t *testing.T, cells map[string]cell) {
	var running sync.WaitGroup
	slots := make(chan struct{}, 8)
	for name, c := range cells {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(name, c.run)
		})
	}
	running.Wait()
}

// result is what has become of one message. In the payloads, its number is "N".
type result struct {
	payloads string
	calls    int
}

func numberOf(payload string) int {
	n, _ := strconv.Atoi(payload[strings.LastIndex(payload, ".")+1:]) // a wrong number fails the comparison
	return n
}

func (s *site) resultOf(m message, received []string) result {
	r := result{calls: s.service.callsFor(m.payload)}
	n := numberOf(m.payload)
	for _, payload := range received {
		if numberOf(payload) == n {
			r.payloads += strings.TrimSuffix(payload, strconv.Itoa(n)) + "N"
		}
	}
	return r
}

// twin returns the results of a good message and of the cell's bad one, each alone on a server at rest.
func (c cell) twin(t *testing.T, v version) map[string]result {
	c.neighbour = ""
	c.publisher = ""
	c.routed = false
	s := start(t, c, v)
	defer s.Stop()
	next := s.soleReceiver()
	results := make(map[string]result)
	for n, bad := range slices.Compact([]string{"", c.bad}) {
		m := c.message(n, bad)
		publish, _ := s.connectPublisher()
		publish(m, end)
		results[bad] = s.resultOf(m, s.untilEnd(next))
	}
	if v.grant == "svc.>" && results[""].payloads != "asked.N" && results[""].payloads != "masked.N" {
		t.Fatalf("the twin has not masked a good message: %+v", results[""])
	}
	return results
}

func (c cell) run(t *testing.T) {
	t.Log(c)
	old, next := c.versions()
	twins := []map[string]result{c.twin(t, old)}
	if next != old {
		twins = append(twins, c.twin(t, next))
	}
	messages, badness := make([]message, c.burst), make([]string, c.burst)
	badness[c.badAt] = c.bad
	for n := range messages {
		messages[n] = c.message(n, badness[n])
	}

	s := start(t, c, old)
	receivers := s.receivers()
	willReader := s.bystander("amy")
	wills := natsgo.Subscribe(t, willReader, "will")
	s.awaitInterest("call.>")
	requests := 0
	for _, bad := range badness {
		requests += twins[0][bad].calls
	}
	first, second := s.service.addGate(), s.service.addGate()
	defer first.release()
	defer second.release()
	if !c.isPatient() {
		first.release()
		second.release()
	}
	// The first message keeps the transform busy, so that the others gather and form large batches.
	publish, leave := s.connectPublisher()
	publish(messages[0])
	if twins[0][badness[0]].calls > 0 {
		natsgo.Await(t, "the first request", first.asked)
	}
	publish(append(messages[1:], end)...)
	leave()
	if c.late && requests > 1 {
		first.release()
		natsgo.Await(t, "the second request", second.asked)
	}
	if c.change != "" {
		s.apply(next)
	}
	if c.hasManualClock() {
		for range 5 { // a silent client would be closed
			s.passPingInterval()
		}
	}
	first.release()
	second.release()
	if c.publisher == reconnects {
		s.connectDevice(new(cork))
	}

	for _, receive := range receivers {
		received := s.untilEnd(receive)
		if !slices.IsSortedFunc(received, func(a, b string) int { return numberOf(a) - numberOf(b) }) {
			t.Fatalf("out of order: %q", received)
		}
		for n, m := range messages {
			got := s.resultOf(m, received)
			if got != twins[0][badness[n]] && got != twins[len(twins)-1][badness[n]] {
				t.Fatalf("message %d: got %+v, but the twins have %+v", n, got, twins)
			}
		}
	}
	if c.publisher == disconnects {
		s.connectDevice(new(cork)) // which waits for the end of the earlier connection
	}
	natsgo.Flush(t, willReader)
	if n, _, _ := wills.Pending(); n > 0 {
		t.Error("the will was published")
	}
}
