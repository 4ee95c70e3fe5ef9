package streams

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/streams/doctor"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/controller"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/plugins/streams/streamhost"
)

var errChanged = errors.New("the state has changed, and nothing was given up: run `trellis doctor` again")

// remedyRequest asks a server what a remedy loses, and with Apply to carry it out.
type remedyRequest struct {
	doctor.Remedy
	Apply bool `json:"apply,omitempty"`
}

// accept serves `trellis doctor --accept-loss`.
func (s *doctorService) accept(q doctor.AcceptRequest) (doctor.Outcome, error) {
	ctx, cancel := context.WithTimeout(s.Context, streamhost.RescueTimeout)
	defer cancel()
	evidence, reach := s.gather(ctx)
	f, err := doctor.Diagnose(evidence).Acceptable(q.Name)
	if err != nil {
		return doctor.Outcome{}, err
	}
	outcome := doctor.Outcome{Name: f.Name, Loss: f.Loss, Done: q.Apply}
	actors := f.Remedy.Servers
	switch f.Remedy.Action {
	case doctor.RescueMeta, doctor.RescueStream, doctor.RescueStreaming, doctor.RemoveServer, doctor.DeleteStream:
		actors = []string{s.Broker().Name()}
	case doctor.GiveUpVolume:
		actors = []string{s.Broker().Name()}
	case doctor.Rejoin:
		outcome.Next = "Restart " + strings.Join(actors, ", ") + "."
	}
	request, err := json.Marshal(remedyRequest{f.Remedy, q.Apply})
	if err != nil {
		return doctor.Outcome{}, err
	}
	for _, server := range actors {
		loss, err := reach[server](ctx, request)
		if err != nil {
			return doctor.Outcome{}, fmt.Errorf("server %s: %w", server, err)
		}
		outcome.Loss = cmp.Or(string(loss), outcome.Loss)
	}
	if q.Apply {
		s.Log.Warn("An operator has accepted a loss", "name", outcome.Name, "loss", outcome.Loss)
	}
	return outcome, nil
}

// applyLocally returns the loss if it knows that more exactly than the finding.
func (s *doctorService) applyLocally(ctx context.Context, q remedyRequest) (loss string, err error) {
	switch node, r := s.StreamingNode(), s.Replication(); {
	case q.Action == doctor.DeclareLost:
		return s.declareLost(ctx, q)
	case !q.Apply:
		return "", nil
	case q.Action == doctor.DiscardFork:
		return "", s.discardFork(ctx, q.ID)
	case q.Action == doctor.ServeReplicas:
		return "", s.serveReplicas(ctx)
	case q.Action == doctor.RescueStreaming && node != nil:
		return "", rescueError(node.Rescue(ctx, true))
	case r != nil:
		return "", s.applyToCluster(ctx, r, q.Remedy)
	}
	return "", errChanged
}

// applyToCluster carries out a remedy that concerns the JetStream cluster. The remedy comes from a diagnosis that is a
// moment old, and perhaps from another server. A rescue or a discard whose object is gone returns errChanged.
func (s *doctorService) applyToCluster(ctx context.Context, r *streamhost.Replication, remedy doctor.Remedy) error {
	const apply = true // a rescue can also be only planned
	switch remedy.Action {
	case doctor.RescueMeta:
		// The meta group cannot elect a leader, and restarts from a replica that is left. Empty names stand for it.
		return rescueError(r.Meta.RescueOne(ctx, "", "", apply))
	case doctor.RescueStream:
		// The same for the group of one stream.
		a := r.Meta.Get(remedy.ID)
		if a == nil || a.Deleted {
			// A rescue goes by the name, which may belong to a new stream now.
			return errChanged
		}
		return rescueError(r.Meta.RescueOne(ctx, a.Account, a.Name, apply))
	case doctor.GiveUpVolume:
		// The streams that wait for a server's missing or set-aside stores go on without what those held.
		return rescueError(r.Meta.ResumeWithoutVolumes(ctx, remedy.Streams))
	case doctor.DeleteStream:
		// The stream's only copies are on servers that were removed from the cluster, so nothing can be rescued.
		_, err := r.Meta.Delete(ctx, remedy.ID)
		return err
	case doctor.RemoveServer:
		// The cluster stops waiting for an absent server. Here Servers names that one, and not those that act.
		if len(remedy.Servers) != 1 {
			// A diagnosis names exactly one, and the operator has accepted no other loss.
			return errChanged
		}
		return r.Meta.RemoveServer(ctx, remedy.Servers[0])
	case doctor.Rejoin:
		// The servers have formed several clusters, and the operator gives up that of this server. At its next start,
		// this server discards its metadata and joins the cluster with that ID.
		return r.Meta.Rejoin(ctx, remedy.ID)
	case doctor.GiveUpSetAside:
		// This server's metadata is damaged, and no connected server has a copy. The servers can found a new cluster
		// once none waits for its damaged files.
		return giveUpSetAside(r.MetaStore.Load())
	case doctor.DiscardStray:
		// This server has stored a stream for which it has no assignment, and keeps it offline.
		return s.discardStray(remedy.ID)
	case doctor.DiscardUnserved:
		// A shared store has a copy of a stream that is served from another store.
		return s.discardUnserved(ctx, remedy.ID)
	default:
		// The server that made the diagnosis may run a later version.
		return fmt.Errorf("it does not know the remedy %q", remedy.Action)
	}
}

func (s *doctorService) discardStray(id meta.ID) error {
	c := s.jetStreamController()
	switch {
	case c == nil:
		// Clustered JetStream does not run on this server now.
		return errChanged
	case !slices.ContainsFunc(c.Strays(), func(stray controller.Stray) bool { return stray.ID == id }):
		// The copy is gone, or it is served by now. Discard would delete a copy that serves, too.
		return errChanged
	default:
		c.Discard(id, nil)
		return nil
	}
}

func (s *doctorService) discardUnserved(ctx context.Context, id meta.ID) error {
	c := s.jetStreamController()
	if c == nil {
		// Clustered JetStream does not run on this server now.
		return errChanged
	}
	found, err := c.DiscardUnservedCopies(ctx, id)
	if !found {
		// The copy is gone, or it is served by now.
		return errChanged
	}
	return err
}

// rescueError returns nil only if there were groups to rescue, and all were.
func rescueError(groups []meta.Rescue, err error) error {
	if len(groups) == 0 {
		return cmp.Or(err, errChanged)
	}
	for _, g := range groups {
		if !g.Done {
			err = errors.Join(err, fmt.Errorf("rescuing %q: %s", cmp.Or(g.Stream, doctor.Metadata), g.Error))
		}
	}
	return err
}

// giveUpSetAside renames the folders with a store's damaged files, so that nothing waits for them.
func giveUpSetAside(s *store.Store) error {
	for folder := s.SetAside(); folder != ""; folder = s.SetAside() {
		dir, name := filepath.Split(folder)
		if err := os.Rename(folder, filepath.Join(dir, doctor.GivenUpPrefix+name)); err != nil {
			return err
		}
	}
	return nil
}

func (s *doctorService) declareLost(ctx context.Context, q remedyRequest) (loss string, err error) {
	streams := slices.Concat(s.openStreams(jetStreamKind), s.openStreams(streamingKind))
	i := slices.IndexFunc(streams, func(stream *engine.Stream) bool { return stream.ID() == q.ID })
	if i < 0 {
		return "", errChanged
	}
	var ranges []string
	for d := (engine.Declaration{First: 1, Apply: q.Apply}); d.First != 0; {
		result, err := streams[i].DeclareLost(ctx, d)
		if errors.Is(err, context.DeadlineExceeded) {
			return "", fmt.Errorf("the stream is too long for one request: "+
				"go on with `trellis store declare-lost --first %d`", d.First)
		}
		if err != nil {
			return "", err
		}
		for _, r := range result.Ranges {
			ranges = append(ranges, fmt.Sprintf("%d to %d", r[0], r[1]))
		}
		d.First = result.Next
	}
	if len(ranges) == 0 {
		return "", errChanged
	}
	return "messages " + strings.Join(ranges, ", "), nil
}
