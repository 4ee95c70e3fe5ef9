package webhooks_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func (s *site) expectTransfer(metric string, want int) {
	s.t.Helper()
	_, page := s.get("/metrics")
	_, rest, _ := strings.Cut(page, "\ngnatsd_transferz_"+metric+`{account="APP",kind="webhook"`)
	if line, _, _ := strings.Cut(rest, "\n"); !strings.HasSuffix(line, fmt.Sprint("} ", want)) {
		s.t.Fatalf("%s%s, want %d", metric, line, want)
	}
}

func TestTransferIsStalledByErrorsAndNotByASlowReceiver(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		var fails atomic.Bool
		r := newReceiver(t).start(func(w http.ResponseWriter, _ request) {
			time.Sleep(4 * time.Second)
			if fails.Load() {
				w.WriteHeader(http.StatusInternalServerError)
			}
		})
		s := startSite(t, 1, endpoints(r.endpoint("billing", `concurrency: 1, retry: "1s"`)))
		s.createConsumer("billing", -1)
		s.awaitDoctor()
		s.publish("a", "b", "c", "d", "e")
		for range 10 {
			time.Sleep(3 * time.Second)
			s.expectTransfer("stalled", 0)
		}
		fails.Store(true)
		s.publish("f")
		vnet.ExpectDuration(t, 0, 15*time.Second, func() { s.awaitDoctor("webhooks:billing is stalled", "HTTP 500") })
		s.expectTransfer("stalled", 1)
		fails.Store(false)
		s.awaitDoctor()
	})
}

func TestOnlyMessagesThatTheReceiverNeverAcceptsAreMissed(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		r := newReceiver(t).start(func(http.ResponseWriter, request) { time.Sleep(time.Second) })
		s := startSite(t, 1, endpoints(r.endpoint("billing", "concurrency: 4")))
		stream, err := s.js.Stream(t.Context(), "ORDERS")
		check(t, err)
		config := stream.CachedInfo().Config
		config.MaxMsgs = 20
		_, err = s.js.UpdateStream(t.Context(), config)
		check(t, err)
		s.publish(slices.Repeat([]string{"a"}, 30)...) // what is gone before the consumer exists is no loss
		s.createConsumer("billing", -1)
		r.await(20)
		s.awaitDone("billing")
		s.publish(slices.Repeat([]string{"a"}, 100)...)
		time.Sleep(2 * time.Minute)
		s.expectTransfer("missed_total", 120-len(r.all()))
		s.last().Log.Await("limits remove messages before they are copied")
	})
}
