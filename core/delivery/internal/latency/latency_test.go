package latency_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery/internal/latency"
	"github.com/trellismq/trellis/core/delivery/requestinfo"
)

// server is a tracker with what it has published.
type server struct {
	latency.Tracker
	noSystem bool

	mu        sync.Mutex
	subjects  []string
	documents [][]byte
}

func start(t *testing.T, name string) *server {
	timers := timing.New(clock.System())
	t.Cleanup(timers.Close)
	s := new(server)
	s.Init(latency.Config{
		ServerName: name, Clock: timers,
		SystemAccount: func() (string, bool) { return "SYS", !s.noSystem },
		Publish: func(account, subject string, document []byte) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.subjects = append(s.subjects, account+" "+subject)
			s.documents = append(s.documents, document)
			return nil
		},
	})
	return s
}

func (s *server) measure() *latency.Measurement {
	requester := &requestinfo.Info{Account: "A", RTT: int64(time.Millisecond)}
	return s.Start("B", &exchange.Latency{Subject: "metrics", Sampling: 100}, nil, requester)
}

// expect checks the only metric, with its times of service, system and total.
func (s *server) expect(t *testing.T, want string) {
	t.Helper()
	time.Sleep(time.Minute)
	s.mu.Lock()
	defer s.mu.Unlock()
	var m struct {
		Status                 int
		Responder              requestinfo.Info
		Service, System, Total time.Duration
	}
	if !slices.Equal(s.subjects, []string{"B metrics"}) || json.Unmarshal(s.documents[0], &m) != nil {
		t.Fatalf("published %q on %q", s.documents, s.subjects)
	}
	if got := fmt.Sprintf("%d %q %v %v %v", m.Status, m.Responder.Name, m.Service, m.System, m.Total); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func responder() *requestinfo.Info {
	return &requestinfo.Info{Name: "r", RTT: int64(2 * time.Millisecond)}
}

func isOpen() bool { return true }

func TestServiceTimeLeavesOutTheRoundTrips(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := start(t, "one")
		m := s.measure()
		time.Sleep(10 * time.Millisecond)
		m.Publish(latency.OK, responder())
		s.expect(t, `200 "r" 8ms 0s 11ms`)
	})
}

func TestReportAndResponseMergeInAnyOrder(t *testing.T) {
	t.Parallel()
	for order, want := range map[string]string{
		"report response": `200 "r" 8ms 5ms 16ms`, "response report": `200 "r" 8ms 5ms 16ms`,
		"response": `200 "" 15ms 0s 16ms`,
	} {
		synctest.Test(t, func(t *testing.T) {
			near, far := start(t, "near"), start(t, "far")
			reply := "_R_.a.b." + near.ReplySuffix()
			m := near.measure()
			far.TrackRequest("B", []byte(reply))
			time.Sleep(10 * time.Millisecond)
			far.ReportResponse("B", []byte(reply), responder)
			far.ReportResponse("B", []byte(reply), responder)
			time.Sleep(5 * time.Millisecond)
			var report latency.Report
			err := json.Unmarshal(far.documents[0], &report)
			if err != nil || !slices.Equal(far.subjects, []string{"SYS " + near.ReportSubject()}) {
				t.Fatalf("reports on %q: %v", far.subjects, err)
			}
			for step := range strings.FieldsSeq(order) {
				if step == "report" {
					near.Merge(&report, isOpen)
				} else {
					m.FinishRemote(reply, isOpen)
				}
			}
			near.expect(t, want)
		})
	}
}

func TestWithoutASystemAccountNoReportIsAwaited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := start(t, "one")
		s.noSystem = true
		s.measure().FinishRemote("reply", isOpen)
		if len(s.documents) != 1 {
			t.Errorf("published %q", s.documents)
		}
	})
}

func TestOnlyRepliesWithTheSuffixAreMeasured(t *testing.T) {
	t.Parallel()
	for reply, want := range map[string]bool{"_R_.a.b.hash.T": true, "_R_.a.b": false, "_INBOX.a.T": false, "": false} {
		if got := latency.IsMeasured([]byte(reply)); got != want {
			t.Errorf("%q: got %v", reply, got)
		}
	}
}
