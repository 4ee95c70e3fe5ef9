package jetstream

import (
	"cmp"
	"maps"
	"slices"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/nameindex"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// namesRequest is the body of STREAM.NAMES. nats-server has only the embedded members.
type namesRequest struct {
	api.StreamsRequest
	// Prefix begins the name, and Search is a part of the rest, in any letter case.
	Prefix string `json:"prefix"`
	Search string `json:"search"`
	Limit  int    `json:"limit"`
}

// namedStream keeps the name beside the stream, so that a search need not load the stream's memory.
type namedStream struct {
	name   string
	stream *stream // nil if it is offline
}

func (s namedStream) streamName() string { return s.name }

// streamNames handles STREAM.NAMES.
func (r *request) streamNames(response *api.StreamNamesResponse) error {
	var body namesRequest
	if err := r.decodeOptional(&body); err != nil {
		return err
	}
	if body != (namesRequest{StreamsRequest: body.StreamsRequest}) {
		streams, page := cutPage(r.account.selectStreams(&body), body.Offset, pageLimit(body.Limit, namesPerPage))
		response.Page = page
		for _, s := range streams {
			response.Streams = append(response.Streams, s.name)
		}
		return nil
	}
	found := r.account.listPage(body.StreamsRequest, namesPerPage)
	for _, s := range found.streams {
		response.Streams = append(response.Streams, s.Name)
	}
	response.Streams = slices.AppendSeq(response.Streams, maps.Keys(found.offline)) // on every page, as in nats-server
	slices.Sort(response.Streams)
	response.Page = found.page
	response.Total += len(found.offline)
	return nil
}

// selectStreams returns all streams that match a request, sorted by name. The caller must not modify the result.
func (a *account) selectStreams(body *namesRequest) []namedStream {
	served := a.nameIndex().Select(body.Prefix, body.Search)
	if body.Subject != "" {
		return capturing(served, body.Subject, func(s namedStream) []string { return s.stream.Config().Subjects })
	}
	var offline []namedStream
	for _, name := range slices.Sorted(maps.Keys(a.offlineReasons())) {
		offline = append(offline, namedStream{name: name})
	}
	if len(offline) == 0 {
		return served
	}
	all := slices.Concat(served, nameindex.New(offline, namedStream.streamName).Select(body.Prefix, body.Search))
	slices.SortFunc(all, func(a, b namedStream) int { return cmp.Compare(a.name, b.name) })
	return all
}

// assignedNames handles STREAM.NAMES on the meta leader.
func (r *request) assignedNames(response *api.StreamNamesResponse) error {
	var body namesRequest
	if err := r.decodeOptional(&body); err != nil {
		return err
	}
	assignments, page := r.assignedPage(&body, pageLimit(body.Limit, namesPerPage))
	for _, a := range assignments {
		response.Streams = append(response.Streams, a.Name)
	}
	response.Page = page
	return nil
}

// assignedPage returns a page of the account's streams, sorted by name. The caller must not modify it.
func (r *request) assignedPage(body *namesRequest, limit int) ([]*meta.Assignment, api.Page) {
	all := r.js.cluster.Meta.Index(r.accountName).Select(body.Prefix, body.Search)
	if body.Subject != "" {
		all = capturing(all, body.Subject, func(a *meta.Assignment) []string { return a.Subjects })
	}
	return cutPage(all, body.Offset, limit)
}

// capturing returns the streams that capture some subject of a filter.
func capturing[S any](streams []S, filter string, subjects func(S) []string) (found []S) {
	if !subject.ValidSubscription(filter) {
		return nil
	}
	matches := func(s string) bool { return subject.Intersects(s, filter) }
	for _, s := range streams {
		if slices.ContainsFunc(subjects(s), matches) {
			found = append(found, s)
		}
	}
	return found
}

// cutPage returns up to limit streams from an offset, which it clamps to their number.
func cutPage[S any](all []S, offset, limit int) ([]S, api.Page) {
	offset = min(max(offset, 0), len(all))
	return all[offset:min(offset+limit, len(all))], api.Page{Total: len(all), Offset: offset, Limit: limit}
}
