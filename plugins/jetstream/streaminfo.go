package jetstream

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/engine"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/storage"
)

// Most that one answer has.
const (
	namesLimit    = 1024
	listLimit     = 256
	subjectsLimit = 100_000
)

// streamNames answers STREAM.NAMES.
func (r *request) streamNames(answer *api.StreamNamesResponse) error {
	found, err := r.someStreams(namesLimit)
	for _, s := range found.streams {
		answer.Streams = append(answer.Streams, s.name)
	}
	answer.Streams = append(answer.Streams, slices.Collect(maps.Keys(found.offline))...)
	slices.Sort(answer.Streams)
	answer.Page = found.page
	answer.Total += len(found.offline)
	return err
}

// listStreams answers STREAM.LIST.
func (r *request) listStreams(answer *api.StreamListResponse) error {
	found, err := r.someStreams(listLimit)
	answer.Page = found.page
	for _, s := range found.streams {
		info := s.info()
		info.Domain = r.js.Domain
		answer.Streams = append(answer.Streams, info)
	}
	answer.Offline, answer.Missing = found.offline, slices.Sorted(maps.Keys(found.offline))
	return err
}

// selection is a page of the streams that a request asks for.
type selection struct {
	streams []*stream
	page    api.Page
	offline map[string]string // why some cannot be shown; not with a filter
}

func (r *request) someStreams(limit int) (selection, error) {
	var asked api.StreamsRequest
	if err := r.options(&asked); err != nil {
		return selection{}, err
	}
	var found selection
	all := r.account.all()
	if asked.Subject != "" {
		all = slices.DeleteFunc(all, func(s *stream) bool { return !s.configuration().Captures(asked.Subject) })
	} else {
		found.offline = r.account.offlineReasons()
	}
	offset := min(max(asked.Offset, 0), len(all))
	found.streams = all[offset:min(offset+limit, len(all))]
	found.page = api.Page{Total: len(all), Offset: offset, Limit: limit}
	return found, nil
}

// streamInfo answers STREAM.INFO.
func (r *request) streamInfo(answer *api.StreamInfoResponse) error {
	var asked api.StreamInfoRequest
	if err := r.options(&asked); err != nil {
		return err
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	if err := s.engine.Barrier(r); err != nil && !errors.Is(err, engine.ErrStopped) {
		return err
	}
	info := s.describe(r.js)
	info.Domain = r.js.Domain
	info.Cluster = &api.ClusterInfo{Leader: r.js.Broker.Name()}
	answer.StreamInfo = info
	if asked.DeletedDetails {
		info.State.Deleted = s.missing()
	}
	if asked.SubjectsFilter != "" {
		info.State.Subjects, answer.Page = s.subjects(asked.SubjectsFilter, asked.Offset)
	}
	return nil
}

// describe is info with what tells of the server.
func (s *stream) describe(js *JetStream) *api.StreamInfo {
	info := s.info()
	info.Config.Metadata = api.DescribedMetadata(info.Config.Metadata, broker.NATSVersion)
	if why := s.refusal(); why != "" {
		info.Config.Metadata[api.RefusingKey] = why
	}
	return info
}

// refusal tells clients why the stream takes no messages for now, and nothing of what other accounts hold. It is empty if it takes them.
func (s *stream) refusal() string {
	if err := s.engine.Refusing(); err != nil {
		return discreet(err).Error()
	}
	if kind := s.configuration().Storage; s.js.full(kind, 0) {
		return "the streams of the server hold more than " + limitOption(kind) + " allows"
	}
	return ""
}

// info is what clients are told of the stream.
func (s *stream) info() *api.StreamInfo {
	info := &api.StreamInfo{
		Config: *s.configuration(), Created: s.engine.Created().UTC(), State: s.state(), Now: s.js.Clock.Now().UTC(),
	}
	info.State.Lost = s.lost()
	s.copying.describe(info)
	return info
}

// state is what the stream holds.
func (s *stream) state() api.StreamState {
	now := s.engine.State()
	state := api.StreamState{
		Messages: now.Messages, Bytes: now.Bytes, FirstSeq: now.First, LastSeq: now.Last,
		NumSubjects: int(now.Subjects), Consumers: len(s.consumers.listed()),
	}
	if now.Last == 0 {
		state.FirstSeq = s.opening
	} else {
		state.NumDeleted = int(now.Last + 1 - now.First - now.Messages)
	}
	if now.LastTime != 0 {
		state.LastTime = time.Unix(0, now.LastTime).UTC()
	}
	var err error
	if state.FirstTime, err = s.engine.FirstTime(s.js.running); err != nil {
		s.log.Warn("The time of the first message cannot be read", "error", err)
	}
	return state
}

// missing lists the sequences between the first and the last message that have none.
func (s *stream) missing() (seqs []uint64) {
	s.engine.Gaps(func(gap storage.Range) bool {
		for seq := gap.First; seq <= gap.Last; seq++ {
			seqs = append(seqs, seq)
		}
		return true
	})
	return seqs
}

// subjects counts the messages of the subjects that match a filter, from an offset among them, in order.
func (s *stream) subjects(filter string, offset int) (map[string]uint64, api.Page) {
	all := make(map[string]uint64)
	s.engine.Subjects(filter, func(name []byte, count uint64) bool {
		all[string(name)] = count
		return true
	})
	if len(all) == 0 {
		return nil, api.Page{}
	}
	page := api.Page{Total: len(all), Offset: max(offset, 0), Limit: subjectsLimit}
	if page.Offset == 0 && len(all) <= subjectsLimit {
		return all, page
	}
	names := slices.SortedFunc(maps.Keys(all), cmp.Compare[string])
	some := make(map[string]uint64)
	for _, name := range names[min(page.Offset, len(names)):min(page.Offset+subjectsLimit, len(names))] {
		some[name] = all[name]
	}
	return some, page
}
