//go:build integration

package twins

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/test/kit/histories"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

// take takes one step, and returns what its client has seen.
func (tw *twin) take(step histories.Step) (seen responses) {
	d := step.Disturbance
	if tw.temper == calm {
		d = nil
	}
	switch {
	case isOutage(d):
		seen = tw.takeInOutage(step)
	case d != nil && d.Kind == histories.Backup:
		awaitBackup := tw.startBackup(d.Stream)
		seen = tw.act(step.Action)
		tw.checkSubjects(d.Stream, awaitBackup())
	case d != nil && d.Kind == histories.Restore:
		saved := tw.startBackup(d.Stream)()
		tw.must("STREAM.DELETE."+d.Stream, nil, nil)
		seen = tw.act(step.Action)
		tw.restore(d.Stream, saved)
	default:
		awaitTraffic := tw.startTraffic(step.Traffic)
		seen = tw.act(step.Action)
		if d != nil {
			tw.disturb(d)
		}
		seen.acks = append(seen.acks, awaitTraffic()...)
	}
	return seen
}

func (tw *twin) disturb(d *histories.Disturbance) {
	s := tw.streams[d.Stream]
	switch d.Kind {
	case histories.Restart, histories.Kill:
		tw.restart(tw.leaderOf(d.Stream), d.Kind)
	case histories.StepDown:
		if s.replicas > 1 {
			tw.must("STREAM.LEADER.STEPDOWN."+d.Stream, nil, nil)
		}
	case histories.Scale:
		s.replicas = 1 + len(tw.servers) - s.replicas
		tw.must("STREAM.UPDATE."+d.Stream, s.request(), nil)
	case histories.Move:
		isInOther := s.request().Metadata[metakey.Store] == histories.OtherStore
		s.store = histories.OtherStore
		if isInOther {
			s.store = histories.MainStore
		}
		tw.must("STREAM.UPDATE."+d.Stream, s.request(), nil)
	default:
		tw.t.Fatalf("unknown disturbance %q", d.Kind)
	}
	delete(tw.messages, d.Stream)
}

// leaderOf returns the index of a server.
func (tw *twin) leaderOf(stream string) (index int) {
	if len(tw.servers) == 1 {
		return 0
	}
	poll.Until(tw.t, func() (err error) {
		var info api.StreamInfo
		if err := tw.query("STREAM.INFO."+stream, nil, &info); err != nil {
			return err
		}
		index, err = strconv.Atoi(strings.TrimPrefix(info.Cluster.Leader, "n"))
		return err
	})
	return index
}

func (tw *twin) restart(index int, how histories.DisturbanceKind) {
	old := tw.servers[index]
	if how == histories.Kill {
		old.Kill()
	} else if code := old.Stop(); code != 0 {
		tw.t.Fatalf("exit code %d:\n%s", code, old.Stderr())
	}
	tw.ended = append(tw.ended, old)
	tw.servers[index] = server.Start(tw.t, tw.options[index])
	poll.Until(tw.t, tw.conn.Flush)
}

// checkReplicas returns an error while a stream moves, or has too few replicas that are up to date.
func checkReplicas(info *api.StreamInfo, replicas int) error {
	if info.Config.Metadata[metakey.ReportPrefix+"moving"] != "" {
		return errors.New("it is moving")
	}
	c := info.Cluster
	if c == nil || c.Group == nil && replicas == 1 {
		return nil
	}
	if c.Leader == "" || c.Group == nil || c.Desired != nil || len(c.Replicas) != replicas-1 {
		return fmt.Errorf("its group is changing: %s", encode(c))
	}
	for _, peer := range c.Replicas {
		if !peer.Current || peer.Offline || peer.Pending {
			return fmt.Errorf("a replica is behind: %s", encode(c))
		}
	}
	return nil
}

// backup is a snapshot as a client keeps it.
type backup struct {
	request api.RestoreRequest
	archive []byte
}

// startBackup returns at once. Its result waits for the backup.
func (tw *twin) startBackup(stream string) (await func() backup) {
	response := natsgo.Subscribe(tw.t, tw.conn, nats.NewInbox())
	chunks := natsgo.Subscribe(tw.t, tw.conn, nats.NewInbox())
	request := encode(api.SnapshotRequest{DeliverSubject: chunks.Subject})
	tw.check(tw.conn.PublishRequest("$JS.API.STREAM.SNAPSHOT."+stream, response.Subject, request))
	return func() (saved backup) {
		m, err := response.NextMsg(natsgo.Patience)
		tw.check(err)
		tw.check(decode(m.Data, &saved.request))
		for {
			m, err := chunks.NextMsg(natsgo.Patience)
			tw.check(err)
			if status := cmp.Or(m.Header.Get("Status"), "204"); status != "204" {
				tw.t.Fatalf("the backup of %s has failed: %v", stream, m.Header)
			}
			if len(m.Data) == 0 {
				return saved
			}
			saved.archive = append(saved.archive, m.Data...)
			if m.Reply != "" {
				tw.check(m.Respond(nil))
			}
		}
	}
}

// checkSubjects wants a backup to have each subject that its stream had before the step.
func (tw *twin) checkSubjects(stream string, saved backup) {
	missing := make(map[string]bool)
	for _, m := range tw.messages[stream] {
		missing[m.subject] = true
	}
	for item, err := range archive.Read(bytes.NewReader(saved.archive)) {
		tw.check(err)
		delete(missing, item.Name)
	}
	if len(missing) > 0 {
		tw.t.Fatalf("the backup of %s lacks %d subjects", stream, len(missing))
	}
}

func (tw *twin) restore(stream string, saved backup) {
	var started api.RestoreResponse
	tw.must("STREAM.RESTORE."+stream, &saved.request, &started)
	for _, chunk := range append(slices.Collect(slices.Chunk(saved.archive, histories.MaxPayload)), nil) {
		m, err := tw.conn.Request(started.DeliverSubject, chunk, natsgo.Patience)
		if err == nil && len(m.Data) > 0 {
			err = decode(m.Data, nil)
		}
		if err != nil {
			tw.t.Fatalf("the restore of %s has failed: %v", stream, err)
		}
	}
	delete(tw.messages, stream)
}
