package directget

import (
	"bytes"
	"encoding/json"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/nanotime"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Status lines of responses without a message.
const (
	statusEndOfBatch     = "204 EOB"
	statusNotFound       = "404 Message Not Found"
	statusNoResults      = "404 No Results"
	statusBadRequest     = "408 Bad Request"
	statusEmptyRequest   = "408 Empty Request"
	statusMalformed      = "408 Malformed Request"
	statusTooManyResults = "413 Too Many Results"
)

// get is a request that is ready to be served.
type get struct {
	reply     []byte
	refusal   string         // the status of an invalid request
	lookup    *engine.Lookup // for the first page
	batch     *batchState    // nil if it asks for one message
	noHeaders bool
}

func parseGet(m *broker.Message) get {
	reply := bytes.Clone(m.Reply)
	request, status := parseRequest(m)
	switch {
	case status != "":
		return get{reply: reply, refusal: status}
	case len(request.MultiLast) > 0:
		return getLastOfEach(reply, request)
	case request.Batch > 0:
		return getBatch(reply, request)
	}
	return get{reply: reply, lookup: Lookup(request), noHeaders: request.NoHeaders}
}

// parseRequest returns the request in a message, or the status that rejects it.
func parseRequest(m *broker.Message) (request *api.MsgGetRequest, status string) {
	if wire.NeedsNewerAPI(m.Header()) {
		return nil, wire.StatusRequiredAPILevel
	}
	request = new(api.MsgGetRequest)
	if body := m.Body(); len(body) > 0 && json.Unmarshal(body, request) != nil {
		return nil, statusMalformed
	}
	selects := request.Selects() || len(request.MultiLast) > 0
	switch bySubject := m.Tag == tagGetLast; {
	case bySubject && (selects || request.Batch != 0):
		return nil, statusBadRequest
	case bySubject:
		request.LastFor = string(wantedSubject(m.Subject))
	case !selects:
		return nil, statusEmptyRequest
	case request.Conflicting() || request.ConflictingBatch():
		return nil, statusBadRequest
	}
	return request, ""
}

// wantedSubject returns what follows the stream's name in the subject of a request.
func wantedSubject(requestSubject []byte) []byte {
	_, wanted, _ := bytes.Cut(requestSubject[len(wire.DirectGetPrefix):], []byte{'.'})
	return wanted
}

// Lookup translates a request for one message, direct or by STREAM.MSG.GET, for the engine.
func Lookup(request *api.MsgGetRequest) *engine.Lookup {
	q := &engine.Lookup{Seq: request.Seq}
	switch {
	case request.LastFor != "":
		q.Select, q.Filters = engine.Latest, []string{request.LastFor}
	case request.NextFor != "":
		q.Select, q.Filters = engine.From, []string{request.NextFor}
	case request.StartTime != nil:
		q.Select = engine.From
	}
	if request.StartTime != nil {
		q.Since = nanotime.Clamp(*request.StartTime)
	}
	return q
}
