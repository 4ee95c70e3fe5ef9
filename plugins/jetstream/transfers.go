package jetstream

import (
	"slices"
	"strings"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/transfer"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/consumer"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// transfers returns those of all streams that this server leads.
func (js *JetStream) transfers() (all []transfer.Status) {
	for _, a := range js.sortedAccounts() {
		for _, s := range a.sortedStreams() {
			all = append(all, s.transfers()...)
		}
	}
	return all
}

func (s *stream) transfers() []transfer.Status {
	return append(s.upstreams.Transfers(), s.consumers.Transfers()...)
}

type transfersResponse struct {
	api.Response
	api.Page
	Transfers api.List[transfer.Report] `json:"transfers"`
}

// listTransfers handles STREAM.TRANSFERS, which nats-server does not have.
func (r *request) listTransfers(response *transfersResponse) error {
	var body api.ConsumerPageRequest
	if err := r.decodeOptional(&body); err != nil {
		return err
	}
	s, err := r.stream()
	if err != nil {
		return err
	}
	all := slices.Concat(s.transfers(), s.moduleTransfers())
	slices.SortFunc(all, transfer.Compare)
	from := min(max(body.Offset, 0), len(all))
	response.Page = api.Page{Total: len(all), Offset: from, Limit: infosPerPage}
	for _, t := range all[from:min(from+infosPerPage, len(all))] {
		response.Transfers = append(response.Transfers, t.Report(s.Clock.Now()))
	}
	return nil
}

// moduleTransfers returns what this server's modules copy out of the stream, for the stream's users. Their errors lose
// the details, which may name the operator's hosts.
func (s *stream) moduleTransfers() (own []transfer.Status) {
	if s.js.componentTransfers == nil {
		return nil
	}
	for _, t := range s.js.componentTransfers() {
		if t.Account == s.Account && t.Stream == s.Name {
			t.LastError, _, _ = strings.Cut(t.LastError, ": ")
			own = append(own, t)
		}
	}
	return own
}

// reportMissed adds to the response how many messages a consumer has missed, if the request asks for that.
func (r *request) reportMissed(c *consumer.Consumer) {
	if header.Has(r.header, wire.HeaderCountMissed) {
		r.addMissed(c.CountMissed())
	}
}

// reportMissedBySource is reportMissed for the request with which a mirror or source starts to use a consumer.
func (r *request) reportMissedBySource(c *consumer.Consumer) {
	position, asked := header.Lookup(r.header, wire.HeaderCountMissed)
	if !asked {
		return
	}
	after := wire.ParseSequence(position)
	if reader, isNew := header.Lookup(r.header, wire.HeaderNewReader); isNew {
		c.RecordStart(reader)
	}
	if reader, resumes := header.Lookup(r.header, wire.HeaderResumedReader); resumes {
		if start, known := c.StartOf(reader); known {
			after = start
		} else {
			c.RecordStart(reader)
		}
	}
	r.addMissed(c.CountMissedAfter(after))
}

func (r *request) addMissed(e engine.Evicted) {
	w := header.Extend(nil, r.responseHeader)
	wire.AddMissed(&w, e.Unprocessed, e.Highest)
	r.responseHeader = w.End()
}
