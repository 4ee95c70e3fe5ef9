package jetstream

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/sdk/storage"
)

// Page sizes of the API.
const (
	namesPerPage    = 1024
	infosPerPage    = 256
	subjectsPerPage = 100_000
)

// maxLostSequences is how many sequences of lost messages an info lists, so that a list of streams stays small.
const maxLostSequences = 1000

const (
	// maxDeletedDetails is the most deleted sequences that an info lists. More would not fit into max_pending.
	maxDeletedDetails = 1 << 22
	// deletedDetailMemory is what one of them takes in the list and in the copies of the response, in bytes.
	deletedDetailMemory = 48
)

// listStreams handles STREAM.LIST.
func (r *request) listStreams(response *api.StreamListResponse) error {
	var body api.StreamsRequest
	if err := r.decodeOptional(&body); err != nil {
		return err
	}
	found := r.account.listPage(body, infosPerPage)
	for _, info := range infosOf(found.streams) {
		info.Domain = r.js.Domain
		response.Streams = append(response.Streams, info)
	}
	response.Page = found.page
	response.Offline, response.Missing = found.offline, slices.Sorted(maps.Keys(found.offline))
	return nil
}

// overlappingInfos is how many streams of a listing read their first message at a time.
const overlappingInfos = 8

// infosOf describes streams for a listing. Their reads of slow stores overlap.
func infosOf(streams []*stream) []*api.StreamInfo {
	infos := make([]*api.StreamInfo, len(streams))
	var reads errgroup.Group
	reads.SetLimit(overlappingInfos)
	for i, s := range streams {
		if !engine.ReadsSlowly(s.engine) {
			infos[i] = s.info()
			continue
		}
		reads.Go(func() error {
			infos[i] = s.info()
			return nil
		})
	}
	_ = reads.Wait() // none fails
	return infos
}

// streamPage is one page of a listing.
type streamPage struct {
	streams []*stream
	page    api.Page
	offline map[string]string // reasons by name; nil if the request has a subject filter
}

func (a *account) listPage(body api.StreamsRequest, limit int) (found streamPage) {
	found.streams, found.page = a.page(body.Subject, body.Offset, limit)
	if body.Subject == "" {
		found.offline = a.offlineReasons()
	}
	return found
}

// streamInfo handles STREAM.INFO.
func (r *request) streamInfo(response *api.StreamInfoResponse) error {
	var body api.StreamInfoRequest
	if err := r.decodeOptional(&body); err != nil {
		return err
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	if err := s.engine.Barrier(r); err != nil && !errors.Is(err, engine.ErrStopped) {
		return err
	}
	r.reportTransforms(s)
	r.reportFeatures(s)
	info := s.detailedInfo()
	if info.Domain = r.js.Domain; s.local == nil {
		info.Cluster = &api.ClusterInfo{Leader: r.js.Broker.Name()}
	} else {
		info.Alternates = r.js.cluster.alternates(s.local.Assignment(), r.origin)
	}
	if body.DeletedDetails {
		lease := s.Budget().NewLease()
		defer lease.Release()
		info.State.Deleted, err = deletedSequences(s.engine, lease)
		if err != nil {
			return err
		}
	}
	if body.SubjectsFilter != "" {
		info.State.Subjects, response.Page = subjectCounts(s.engine, body.SubjectsFilter, body.Offset)
	}
	response.StreamInfo = info
	return nil
}

// info describes the stream for a listing.
func (s *stream) info() *api.StreamInfo {
	info := &api.StreamInfo{
		Config: *s.Config(), Created: s.engine.Created().UTC(), State: s.state(), Now: s.Clock.Now().UTC(),
	}
	info.State.Lost = lostMessages(s.engine)
	info.Mirror, info.Sources = s.upstreams.Info()
	if s.local != nil {
		info.Cluster = s.local.clusterInfo()
	}
	return info
}

// detailedInfo describes the stream for a response about it alone. Its metadata adds the server's version and, if the
// stream rejects all messages or cannot read some, the reason. That reveals nothing about other accounts.
func (s *stream) detailedInfo() *api.StreamInfo {
	info := s.info()
	metadata := api.DescribedMetadata(info.Config.Metadata, broker.NATSVersion)
	if err := s.engine.Refusing(); err != nil {
		metadata[api.RefusingKey] = wire.Redact(err).Error()
	} else if storage := info.Config.Storage; s.js.storageFull(storage, 0) {
		metadata[api.RefusingKey] = "the streams of the server hold more than " + storageOption(storage) + " allows"
	}
	if err := s.engine.Unavailable(); err != nil {
		metadata[api.UnavailableKey] = wire.DescribeUnavailable(err)
	}
	delete(metadata, api.MovingKey) // an earlier release stores it if a client sends the info back
	if move := s.describeMove(); move != "" {
		metadata[api.MovingKey] = move
	}
	if at := s.revisionDeleted.Load(); at != nil {
		metadata[api.DeletedKey] = at.Format(time.RFC3339Nano)
	}
	info.Config.Metadata = metadata
	return info
}

// describeMove describes the stream's unfinished move to another store, or returns "".
func (s *stream) describeMove() string {
	describe := func(target string, hasFailed bool) string {
		if hasFailed {
			return "to " + target + ", which has failed and will be retried"
		}
		return "to " + target
	}
	if s.local != nil {
		if a := s.local.Assignment(); a.StoreMove != nil {
			return describe(describeTarget(a), a.StoreMove.Failure != "")
		}
	}
	if status := s.engine.MoveStatus(); status.Destination != "" {
		return describe("store '"+status.Destination+"'", status.Err != nil)
	}
	return ""
}

// state returns the stream's committed state.
func (s *stream) state() api.StreamState {
	state := storedState(s.js.ctx, s.Stream, s.engine)
	if state.Consumers = s.consumers.Count(); state.LastSeq == 0 {
		state.FirstSeq = s.emptyFirstSeq
	}
	return state
}

// storedState returns the committed state of a stream, without the number of consumers.
func storedState(ctx context.Context, s *env.Stream, e *engine.Stream) api.StreamState {
	current := e.State()
	state := api.StreamState{
		Messages: current.Messages, Bytes: current.Bytes, FirstSeq: current.First, LastSeq: current.Last,
		LastTime: nanotime.ToTime(current.LastTime), NumSubjects: int(current.Subjects),
	}
	if current.Last == 0 {
		state.FirstSeq = 0
	} else {
		state.NumDeleted = int(current.Last + 1 - current.First - current.Messages)
	}
	var err error
	if state.FirstTime, err = e.FirstTime(ctx); err != nil {
		s.Log.Warn("Failed to read the time of the first message", "error", err)
	}
	return state
}

// lostMessages describes the messages lost to a damaged store, or returns nil.
func lostMessages(e *engine.Stream) *api.Lost {
	loss := e.Lost()
	if loss.Reason == "" {
		return nil
	}
	lost := &api.Lost{Bytes: loss.Bytes, Reason: loss.Reason}
	for _, r := range loss.Ranges {
		for seq := r.First; seq <= r.Last && len(lost.Seqs) < maxLostSequences; seq++ {
			lost.Seqs = append(lost.Seqs, seq)
		}
	}
	return lost
}

// deletedSequences lists the sequences without a message between the first and the last message.
func deletedSequences(e *engine.Stream, lease *budget.Lease) (seqs []uint64, err error) {
	var refusal error
	err = e.VisitGaps(func(gap storage.Range) bool {
		count := gap.Last - gap.First + 1
		if count > uint64(maxDeletedDetails-len(seqs)) {
			refusal = fmt.Errorf("the stream has more than the %d deleted sequences that can be listed",
				maxDeletedDetails)
			return false
		}
		refusal = lease.Take(int64(count) * deletedDetailMemory)
		if refusal != nil {
			return false
		}
		seqs = slices.Grow(seqs, int(count))
		for seq := gap.First; seq <= gap.Last; seq++ {
			seqs = append(seqs, seq)
		}
		return true
	})
	if refusal != nil {
		return nil, api.ErrStreamGeneral.With("deleted_details: " + refusal.Error())
	}
	return seqs, err
}

// subjectCounts returns the message counts of one page of the sorted subjects that match a filter.
func subjectCounts(e *engine.Stream, filter string, offset int) (map[string]uint64, api.Page) {
	all := make(map[string]uint64)
	e.Subjects(filter, func(name []byte, count uint64) bool {
		all[string(name)] = count
		return true
	})
	if len(all) == 0 {
		return nil, api.Page{}
	}
	page := api.Page{Total: len(all), Offset: max(offset, 0), Limit: subjectsPerPage}
	if page.Offset == 0 && len(all) <= subjectsPerPage {
		return all, page
	}
	names := slices.Sorted(maps.Keys(all))[min(page.Offset, len(all)):]
	counts := make(map[string]uint64)
	for _, name := range names[:min(subjectsPerPage, len(names))] {
		counts[name] = all[name]
	}
	return counts, page
}
