package jetstream

import (
	"encoding/json"
	"slices"

	"github.com/trellismq/trellis/core/account/jsrights"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// acceptedMarks says which marks of package jsrights an endpoint needs. Any other stays in the consumer's name, which
// is then invalid.
type acceptedMarks uint8

const (
	noMarks         acceptedMarks = iota
	ownersMark                    // only that of an owner, after a name
	marksWithName                 // all, after a name
	marksOfCreation               // all, also in place of a name: the subject then stands for CONSUMER.CREATE.*
)

func (a acceptedMarks) accepts(name string, l jsrights.Limits) bool {
	switch a {
	case ownersMark:
		return name != "" && l == jsrights.Limits{Owner: l.Owner}
	case marksWithName:
		return name != ""
	case marksOfCreation:
		return name != "" || !l.Named
	}
	return false
}

// readLimits moves the marks of a request from its consumer's name to its limits. A server must have written them.
func (r *request) readLimits(e *endpoint) {
	name, limits := jsrights.CutLimits(r.arg(1))
	if limits != (jsrights.Limits{}) && e.marks.accepts(name, limits) {
		r.args[1] = name
		r.limits = limits
	}
}

// explainOldLeader replaces the error with which a leader of release 0.12 refuses a mark. Until 0.14.
func (r *request) explainOldLeader(result outcome) outcome {
	if !result.Failed || r.limits == (jsrights.Limits{}) || slices.ContainsFunc(r.args[:2], api.HasPathSeparator) {
		return result
	}
	var response api.Response
	if json.Unmarshal(result.Body, &response) != nil || response.Error == nil ||
		!response.Error.Is(api.ErrConsumerNameContainsPathSeparators) {
		return result
	}
	response.Error = api.ErrConsumerCreate.With("the stream's leader runs release 0.12, which cannot check the " +
		"user's rights: upgrade that server")
	result.Body = wire.MustMarshal(&response)
	return result
}
