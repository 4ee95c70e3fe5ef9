package streams

import (
	"context"
	"time"

	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/diagnosis"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/module/wiring"
	"github.com/trellismq/trellis/plugins/streams/doctor"
)

// watchInterval is the time between two readings of the counters and levels behind warnings.
const watchInterval = time.Minute

// watch keeps the trends up to date between diagnoses, until the server stops.
func (s *doctorService) watch() {
	for {
		due, release := s.Clock.After(watchInterval)
		select {
		case <-due:
		case <-s.Context.Done():
			release()
			return
		}
		if s.Serving() {
			s.addWarnings(s.Context, new(doctor.Report))
		}
	}
}

// addWarnings adds the warnings and the transfers.
func (s *doctorService) addWarnings(ctx context.Context, r *doctor.Report) {
	r.ChecksWarnings = true
	s.trends.Lock()
	s.addLimited(r, wiring.Get[wiring.ServerWarnings](s.Contract())())
	transfers := wiring.Get[wiring.Transfers](s.Contract())
	r.AddTransfers(transfers(), &s.transferTrends, s.Clock.Now())
	s.trends.Unlock()
	s.addLimited(r, s.streamWarnings(ctx))
}

func (s *doctorService) addLimited(r *doctor.Report, conditions []wiring.PluginCondition) {
	var findings []doctor.Finding
	for _, c := range conditions {
		findings = append(findings, s.finding(c.Name, c.Condition))
	}
	r.AddWarnings(findings)
}

// streamWarnings gives up when ctx ends, since a stalled store can hold up the count of a consumer's lag.
func (s *doctorService) streamWarnings(ctx context.Context) []wiring.PluginCondition {
	list, found := module.Find[wiring.StreamWarnings](s.Contract())
	if !found {
		return nil
	}
	unchecked := []wiring.PluginCondition{{Name: "consumers", Condition: diagnosis.Warn(
		"were not checked in time, and neither were the storage limits",
		"Resolve what is listed for the server's stores, and ask again.")}}
	select {
	case s.readingStreams <- struct{}{}:
	case <-ctx.Done():
		return unchecked
	}
	result := make(chan []wiring.PluginCondition, 1)
	go func() {
		result <- list()
		<-s.readingStreams
	}()
	select {
	case warnings := <-result:
		return warnings
	case <-ctx.Done():
		return unchecked
	}
}

// addMesh lets the server that was asked find missing routes and differing settings among the others.
func (s *doctorService) addMesh(r *doctor.Report) {
	router := s.Router()
	if router == nil {
		return
	}
	r.Mesh = &doctor.Mesh{Sections: configured.SectionDigests(s.Options())}
	r.Mesh.Cluster, _ = router.Name()
	for _, name := range s.RoutedServers() {
		r.Mesh.Routes = append(r.Mesh.Routes, name)
	}
}

// addBackends gives ages in place of times, since the clocks of the servers may differ.
func (s *doctorService) addBackends(r *doctor.Report) {
	now := s.Clock.Now()
	age := func(t time.Time) time.Duration {
		if t.IsZero() {
			return 0
		}
		return max(now.Sub(t), 1)
	}
	r.Backends = make(map[string]doctor.Backend)
	wiring.Get[wiring.LoginTimes](s.Contract())(func(name string, failed, recovered time.Time) {
		if !failed.IsZero() || !recovered.IsZero() {
			r.Backends[name] = doctor.Backend{Failed: age(failed), Recovered: age(recovered)}
		}
	})
}
