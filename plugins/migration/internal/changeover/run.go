package changeover

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/natsstore"
)

// Target is where an import stores the streams.
type Target struct {
	Importer *jetstream.Importer
	// StoreDir is a directory on the file system of the store, and FreeBytes the room there. StoreDir is empty if that
	// is unknown, as for a database server.
	StoreDir  string
	FreeBytes int64
	// Compresses is set if the store can compress the streams that ask for it.
	Compresses bool
	Log        *slog.Logger
	Progress   *Progress
}

// job is the import of one stream.
type job struct {
	source  *sourceStream
	id      [15]byte
	earlier *jetstream.StoredStream // what an interrupted run has stored under id; may be nil
	read    *natsstore.Stream       // nil if there is nothing to copy
	config  *api.StreamConfig       // set with read
}

// part is what one server imports.
type part struct {
	streams []*sourceStream
	// replicaBytes estimates the replicas that it gets from other servers afterwards.
	replicaBytes int64
	// whole is set if the streams were found in the directories of all former servers.
	whole bool
}

// run is one attempt at an import.
type run struct {
	*Plan
	Target
	part     part
	next     record // what the record becomes before the first change
	jobs     []*job
	others   []*jetstream.StoredStream // the stored streams that stay
	obsolete []*jetstream.StoredStream // those that are deleted
}

// Run carries out the plan. The caller holds the lock of the store directory. Until all checks have passed, it changes
// nothing. After an error or a crash, the next start continues.
func (p *Plan) Run(ctx context.Context, to Target) error {
	if p.action == doKeep {
		p.record.Cluster = clusterRecord{}
		return p.finish(p.record)
	}
	for _, loss := range append(p.Losses(), missingStreams(p.meta, p.streams)...) {
		to.Log.Warn(loss)
	}
	defined := assignments(p.meta)
	for _, s := range p.streams {
		s.defined = defined[s.key()]
		delete(defined, s.key())
	}
	p.record.Cluster = clusterRecord{}
	if err := p.store(ctx, to, part{streams: p.streams, whole: p.hasAllDirectories()}); err != nil {
		return err
	}
	maps.DeleteFunc(defined, func(_ string, a *natsstore.Assignment) bool { return !a.Memory })
	if err := p.createMemoryStreams(ctx, to, slices.Sorted(maps.Keys(defined))); err != nil {
		return err
	}
	return p.finish(p.record)
}

// store makes the imported streams those of a part. It leaves the new record in p, for the caller to write.
func (p *Plan) store(ctx context.Context, to Target, work part) error {
	began := time.Now()
	r := &run{Plan: p, Target: to, part: work, next: record{Format: recordFormat, Generation: p.record.Generation}}
	r.next.Cluster = clusterRecord{Started: p.record.Cluster.Started, Told: p.record.Cluster.Told}
	if p.action == doReplace || r.next.Generation == "" {
		r.next.Generation = rand.Text()
	}
	for _, step := range []func(context.Context) error{
		r.matchStored, r.checkSource, r.checkSubjects, r.checkRoom, r.begin, r.copyStreams, r.checkUnchanged,
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	r.next.Owned = r.jobIDs()
	*p.record = r.next
	r.Log.Info(fmt.Sprintf("Imported and verified the streams of nats-server in %v. Its files are unchanged",
		time.Since(began).Round(time.Millisecond)))
	return nil
}

// streamID returns the ID under which a stream is imported.
func (p *Plan) streamID(generation string, s *sourceStream) [15]byte {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %t %q %s", generation, p.Clustered, s.key(), s.fingerprint()))
	return [15]byte(sum[:15])
}

func (p *Plan) finish(r *record) error {
	r.Finished, r.Source = time.Now().UTC().Truncate(time.Second), p.own
	return r.write(p.Dir)
}

func (r *run) jobIDs() (ids []string) {
	for _, j := range r.jobs {
		ids = append(ids, hex.EncodeToString(j.id[:]))
	}
	return ids
}

// matchStored makes the jobs, and sorts the stored streams into those that are continued, deleted and left alone.
func (r *run) matchStored(context.Context) error {
	byKey := make(map[string]*job)
	for _, s := range r.part.streams {
		j := &job{source: s, id: r.streamID(r.next.Generation, s)}
		r.jobs, byKey[s.key()] = append(r.jobs, j), j
	}
	owned := make(map[string]bool)
	for _, id := range r.record.Owned {
		owned[id] = true
	}
	for _, s := range r.Importer.Stored() {
		switch j, isOwned := byKey[keyOf(s.Account, s.Name)], owned[hex.EncodeToString(s.ID[:])]; {
		case j != nil && j.id == s.ID:
			j.earlier = s
		case isOwned, j != nil && (r.action == doReplace || !s.Complete):
			r.obsolete = append(r.obsolete, s)
		case j != nil:
			return r.refuseTwoHistories(fmt.Sprintf("Trellis already has a stream %v", j.source))
		default:
			r.others = append(r.others, s)
		}
	}
	return nil
}

// begin records what the import owns, and then deletes the obsolete streams.
func (r *run) begin(ctx context.Context) error {
	r.next.Owned = r.jobIDs()
	for _, s := range r.obsolete {
		r.next.Owned = append(r.next.Owned, hex.EncodeToString(s.ID[:]))
	}
	if err := r.next.write(r.Dir); err != nil {
		return err
	}
	for _, s := range r.obsolete {
		r.Log.Info(fmt.Sprintf("Deleting the earlier copy of stream %q of account %q", s.Name, s.Account))
		if err := r.Importer.Delete(ctx, s); err != nil {
			return fmt.Errorf("deleting stream %q of account %q: %w", s.Name, s.Account, err)
		}
	}
	return nil
}

func (r *run) copyStreams(ctx context.Context) error {
	var total int64
	for _, j := range r.pending() {
		total += 2 * int64(j.read.State.Bytes)
	}
	progress := r.Progress.begin("copying and verifying", total)
	for _, j := range r.pending() {
		progress.stream.Store(j.source)
		state, err := r.Importer.Import(ctx, j.id, j.read, j.earlier, progress.add)
		if err != nil {
			return fmt.Errorf("stream %v: %w", j.source, err)
		}
		text := fmt.Sprintf("Imported stream %v: %s (%s), last sequence %d, %s", j.source,
			count(state.Messages, "message"), config.FormatSize(int64(state.Bytes)), state.Last,
			count(len(j.read.Consumers), "consumer"))
		if removed := j.read.State.Messages - state.Messages; removed > 0 {
			text += fmt.Sprintf("; its limits and retention policy removed %d more", removed)
		}
		r.Log.Info(text)
		j.read = nil
	}
	return nil
}

// pending returns the jobs that have something to copy.
func (r *run) pending() []*job {
	return slices.DeleteFunc(slices.Clone(r.jobs), func(j *job) bool { return j.read == nil })
}

// checkUnchanged fails if the source was written while it was read.
func (r *run) checkUnchanged(context.Context) error {
	now := &Plan{Options: r.Options, record: r.record}
	if err := now.survey(); err != nil {
		return err
	}
	if now.token(keep) != r.token(keep) {
		return errSourceChanged
	}
	return nil
}
