package jetstream

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

const (
	methodCanIngest = "js.can_ingest"

	// outageCheck is the interval at which a server looks for streams whose ingest transform is down.
	outageCheck = time.Second
	// outageChecks is how many of those in a row must find it down. A plugin that crashes once is back sooner.
	outageChecks = 3
)

// ingestSubjects returns patterns for the messages of a stream that pass the ingest transforms.
func ingestSubjects(c *api.StreamConfig) []string {
	upstreams := c.Sources
	if c.Mirror != nil {
		upstreams = append(slices.Clip(upstreams), c.Mirror)
	}
	patterns := slices.Clip(c.Subjects)
	for _, u := range upstreams {
		if u.External != nil || len(u.Transforms) > 0 {
			return append(patterns, ">")
		}
	}
	return patterns
}

// ingestOutage returns an error if an ingest transform that the stream needs is down.
func (s *stream) ingestOutage() error {
	if !s.Broker.Ingests() {
		return nil
	}
	return s.Broker.IngestOutage(s.Account, ingestSubjects(s.Config()))
}

// ingestIssues reports a stream that cannot store messages because an ingest transform is down.
func (s *stream) ingestIssues() []HealthIssue {
	err := s.ingestOutage()
	if err == nil {
		return nil
	}
	text := fmt.Sprintf("JetStream stream '%s > %s' cannot store messages: %v", s.Account, s.Name, err)
	return []HealthIssue{{Account: s.Account, Stream: s.Name, Text: text}}
}

// ingestQuestion asks a replica whether it could lead a stream.
type ingestQuestion struct {
	Stream   meta.ID  `json:"stream"`
	Subjects []string `json:"subjects"`
}

// startIngestWatch makes this server pass on the streams whose ingest transforms stay down.
func (c *cluster) startIngestWatch() {
	c.Transport.Handle(methodCanIngest, c.canIngest)
	c.js.background(c.watchIngest)
}

// canIngest answers an ingestQuestion. A server that would pass the stream on again says no.
func (c *cluster) canIngest(_ context.Context, _ string, text []byte) ([]byte, error) {
	var q ingestQuestion
	if err := json.Unmarshal(text, &q); err != nil {
		return nil, err
	}
	l := c.localCopy(q.Stream)
	return json.Marshal(l != nil && !c.leaving.Load() && !l.mustMigrate() &&
		!l.unwritable() &&
		c.js.Broker.IngestOutage(l.env.Account, q.Subjects) == nil)
}

func (c *cluster) watchIngest(ctx context.Context) {
	var down map[*localCopy]int // number of checks in a row
	for wait.SleepOn(ctx, c.js.Clock, outageCheck) {
		previous := down
		down = nil
		if c.js.Broker.IngestOutage("", nil) == nil {
			continue
		}
		down = make(map[*localCopy]int)
		var transfers sync.WaitGroup
		for _, l := range c.localCopies("") {
			s := l.leader()
			if s == nil || s.ingestOutage() == nil {
				continue
			}
			down[l] = previous[l] + 1
			if down[l] >= outageChecks {
				transfers.Go(func() { l.handOverIngest(s) })
			}
		}
		transfers.Wait()
	}
}

// handOverIngest transfers the leadership to a current replica whose ingest transforms work. Without one, it stays.
func (l *localCopy) handOverIngest(s *stream) {
	c, r := l.cluster, l.Replica()
	if r == nil {
		return
	}
	question := ingestQuestion{Stream: l.Assignment().ID, Subjects: ingestSubjects(s.Config())}
	for _, m := range r.Group().Status().Members {
		if m.Server == c.name || !m.Voter || !m.Current || !c.askCanIngest(m.Server, &question) {
			continue
		}
		l.env.Log.Warn("Transferring the leadership of a stream", "to", m.Server, "reason", s.ingestOutage())
		err := l.transfer(c.js.ctx, r, m.Server)
		if err == nil {
			return
		}
		l.env.Log.Debug("Failed to transfer the leadership of a stream", "error", err)
	}
}

func (c *cluster) askCanIngest(server string, q *ingestQuestion) bool {
	ctx, cancel := context.WithTimeout(c.js.ctx, handOverTimeout)
	defer cancel()
	text, _ := json.Marshal(q) // an ID and strings always encode
	answer, err := c.Transport.Call(ctx, server, methodCanIngest, text)
	return err == nil && string(answer) == "true"
}
