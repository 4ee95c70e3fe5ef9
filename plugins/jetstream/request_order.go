package jetstream

import (
	"encoding/json"
	"strconv"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/dispatch"
)

// partOfStream returns the consumer, sequence or subject to which a request is confined, or "" if there is none. The
// handler reports an invalid body.
func (r *request) partOfStream(e *endpoint) string {
	switch e.access {
	case dispatch.DeleteMessage:
		var body api.MsgDeleteRequest
		_ = json.Unmarshal(r.body, &body)
		return strconv.FormatUint(body.Seq, 10)
	case dispatch.PurgeMessages:
		var body api.PurgeRequest
		if json.Unmarshal(r.body, &body) != nil || subject.HasWildcard(body.Subject) {
			return ""
		}
		return body.Subject
	}
	return r.consumerName(e)
}

// consumerName returns the name of the consumer that a request is about, or "" if the server is to choose one.
func (r *request) consumerName(e *endpoint) string {
	if e.access != writesConsumer || r.arg(1) != "" {
		return r.arg(1)
	}
	var body struct{ Config struct{ Name string } }
	_ = json.Unmarshal(r.body, &body) // the handler reports an error
	return body.Config.Name
}
