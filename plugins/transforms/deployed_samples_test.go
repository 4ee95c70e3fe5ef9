package transforms

import (
	"testing"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/sdk/transform"
)

func sightingOfSize(bytes int) sighting {
	batch := &transform.Batch{Messages: []transform.Message{{Payload: make([]byte, bytes)}}}
	answer := new(transform.Answer)
	answer.Keep()
	return sighting{batch: batch, answer: answer}
}

func TestHistoriesStayWithinTheirPoolAndLeaveRoomForSmallMessages(t *testing.T) {
	t.Parallel()
	var server budget.Server
	server.SetLimit(256 << 20)
	histories := make([]history, 100)
	large, small := sightingOfSize(500_000), sightingOfSize(1000)
	held := 0
	for n := range histories {
		h := &histories[n]
		h.start(&server.History)
		for _, seen := range []sighting{large, large, large, small} {
			h.record(seen.batch, seen.answer)
		}
		if len(h.samples()) == 0 {
			t.Errorf("history %d has no sample", n)
		}
		for _, s := range h.samples() {
			held += batchSize(&s.batch)
		}
	}
	if held < 4<<20 || held > 8<<20 {
		t.Errorf("the histories hold %d bytes", held)
	}
	for n := range histories {
		histories[n].release()
	}
	if left := server.History.Used(); left != 0 {
		t.Errorf("%d bytes stay charged", left)
	}
}

func TestProbationReportsASuccessThatDoesNotFitItsPool(t *testing.T) {
	t.Parallel()
	var server budget.Server
	server.SetLimit(64 << 20)
	p := probation{earlier: []probationSample{{size: 100}}}
	p.chargeTo(&server.History, &server.Probation)
	large := sightingOfSize(500_000)
	for range probationSamples {
		p.sampleLocked(large, 0, transform.Result{Verdict: transform.Unanswered})
	}
	failures := p.take(&p.failures)
	dropped := transform.Result{Verdict: transform.Dropped}
	whileFull := p.sampleLocked(large, 0, dropped)
	if whileFull || len(failures.samples) != 6 {
		t.Errorf("beside %d failures, keeping a success gives %v", len(failures.samples), whileFull)
	}
	failures.release()
	afterwards := p.sampleLocked(large, 0, dropped)
	if !afterwards {
		t.Error("an empty pool has no room")
	}
	p.release()
	if left := server.History.Used() + server.Probation.Used(); left != 0 {
		t.Errorf("%d bytes stay charged", left)
	}
}
