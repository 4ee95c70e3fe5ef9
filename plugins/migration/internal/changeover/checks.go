package changeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/natsstore"
)

var errSourceChanged = errors.New("they changed during the import: stop nats-server, and start Trellis again")

// maxLoggedDamage is how many damaged places of one stream are logged.
const maxLoggedDamage = 20

// checkSource reads every stream that is not imported yet, and reports all damage before it fails.
func (r *run) checkSource(ctx context.Context) error {
	progress := r.Progress.begin("checking", r.bytes)
	var damage []*natsstore.Damage
	for _, j := range r.jobs {
		if progress.stream.Store(j.source); j.earlier != nil && j.earlier.Complete {
			progress.add(j.source.bytes)
			continue
		}
		read, err := r.readStream(ctx, j.source, progress)
		if err == nil && read.Config != nil {
			j.read = read
			j.config, err = r.Importer.Check(read)
		}
		if err == nil && j.read != nil && j.source.defined != nil {
			r.addMemoryConsumers(read, j.source.defined)
		}
		if err != nil {
			return cmp.Or(ctx.Err(), r.checkUnchanged(ctx), fmt.Errorf("stream %v: %w", j.source, err))
		}
		r.logFindings(j, read)
		damage = append(damage, read.Damage...)
	}
	if len(damage) == 0 || r.decided(salvage) {
		return nil
	}
	return cmp.Or(r.checkUnchanged(ctx), fmt.Errorf("they are damaged in %s, first in %w. Restore those files "+
		"from a backup, or start with %s to import all that is intact",
		count(len(damage), "place"), damage[0], r.setting(salvage)))
}

func (r *run) readStream(ctx context.Context, s *sourceStream, progress *phase) (*natsstore.Stream, error) {
	replicas := slices.Clone(s.read)
	for _, l := range s.replicas {
		read, err := l.Read(ctx, r.Keys, progress.add)
		if err != nil {
			return nil, err
		}
		replicas = append(replicas, read)
	}
	merged, err := mergeReplicas(replicas, s.defined)
	if err == nil && r.servers > 0 && merged.Config != nil {
		// A replica stores the time at which its own server created it, but an upstream's identity comes from the time
		// at which the cluster did. A source that insisted on the identity would copy its upstream again.
		merged.Sources = maps.Clone(merged.Sources)
		for name, offset := range merged.Sources {
			merged.Sources[name] = natsstore.SourceOffset{Seq: offset.Seq}
		}
	}
	return merged, err
}

func (r *run) logFindings(j *job, read *natsstore.Stream) {
	warn := func(format string, args ...any) {
		r.Log.Warn(fmt.Sprintf("Stream %v: ", j.source) + fmt.Sprintf(format, args...))
	}
	for _, text := range read.Warnings {
		warn("%s", text)
	}
	for _, d := range read.Damage[:min(len(read.Damage), maxLoggedDamage)] {
		r.Log.Error(fmt.Sprintf("Stream %v is damaged: %v", j.source, d))
	}
	if more := len(read.Damage) - maxLoggedDamage; more > 0 {
		r.Log.Error(fmt.Sprintf("Stream %v is damaged in %d more places", j.source, more))
	}
	replicas := read.Replicas()
	if replicas == 1 {
		return
	}
	if found := len(j.source.fingerprints); found <= replicas/2 && r.part.whole {
		warn("only %d of its %d replicas exist; it may have been deleted while a server was down", found, replicas)
	}
	if !read.Indexed && read.State.Messages > 0 {
		warn("its server did not stop cleanly; messages that are only in the Raft log are not imported")
	}
	if !r.Clustered {
		warn("it had %d replicas, and gets one because this server is not clustered", replicas)
	}
}

// checkSubjects refuses a stream that would capture the subjects of one that was created in Trellis.
func (r *run) checkSubjects(context.Context) error {
	for _, other := range r.others {
		for _, j := range r.pending() {
			if j.source.account == other.Account && overlap(j.config.Subjects, other.Subjects) {
				return fmt.Errorf("the subjects of stream %v overlap with those of %q, which Trellis has. Move the "+
					"former's folder away, or start with %s to import nothing", j.source, other.Name, r.setting(keep))
			}
		}
	}
	return nil
}

func overlap(some, others []string) bool {
	for _, a := range some {
		for _, b := range others {
			if subject.Intersects(a, b) {
				return true
			}
		}
	}
	return false
}

// Beyond its messages, a store needs room for its journal and indexes, and a reserve below which it refuses messages.
const (
	minHeadroom        = 16 << 20
	maxReserve         = 1 << 30
	perMessageOverhead = 16
)

// checkRoom refuses an import that would fill the store's file system.
func (r *run) checkRoom(context.Context) error {
	needed := r.part.replicaBytes
	for _, j := range r.pending() {
		state := j.read.State
		bytes := int64(state.Bytes + perMessageOverhead*state.Messages)
		if j.config.Compression == api.S2Compression && r.Compresses {
			bytes = min(bytes, 2*j.read.StoredBytes+maxReserve)
		}
		if j.earlier != nil {
			bytes -= min(bytes, int64(j.earlier.Bytes))
		}
		needed += bytes
	}
	needed += min(needed/3, maxReserve) + minHeadroom
	for _, s := range r.obsolete {
		needed -= int64(s.Bytes)
	}
	if r.StoreDir == "" {
		r.Log.Info(fmt.Sprintf("The import needs about %s in store %q, whose free space is unknown",
			config.FormatSize(max(needed, 0)), r.Importer.Store))
	} else if needed > r.FreeBytes {
		return fmt.Errorf("the import needs about %s in %s, and %s are free. Make room, or configure a store on "+
			"another disk", config.FormatSize(needed), r.StoreDir, config.FormatSize(r.FreeBytes))
	}
	return nil
}
