package streamhost

import (
	"encoding/json"
	"time"

	"github.com/trellismq/trellis/plugins/engine"
)

// RescueVerb is the request, on the admin socket or in the system account, that finds the groups which have lost their
// majority. Its body is a [RescueRequest], and its response a list of meta.Rescue.
const RescueVerb = "CLUSTER.RESCUE"

// StreamingRescueVerb is [RescueVerb] for a NATS Streaming cluster. In its response Stream is a channel, or empty for
// the registry.
const StreamingRescueVerb = "STREAMING.RESCUE"

// RescueRequest asks only for a report unless Apply is set.
type RescueRequest struct {
	Apply bool
	// Account and Stream, if set, limit the request to one stream of JetStream, and Meta to the meta group. A server of
	// a release without these limits changes nothing: it reports all groups, and none as done.
	Account, Stream string
	Meta            bool
}

// Limited reports whether the request is for one group.
func (r RescueRequest) Limited() bool { return r.Meta || r.Account != "" || r.Stream != "" }

// encodedRescue keeps "apply" false in a limited request, since an earlier release would apply it to every group.
type encodedRescue struct {
	Apply    bool   `json:"apply"`
	ApplyOne bool   `json:"apply_one,omitempty"`
	Account  string `json:"account,omitempty"`
	Stream   string `json:"stream,omitempty"`
	Meta     bool   `json:"meta,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (r RescueRequest) MarshalJSON() ([]byte, error) {
	return json.Marshal(encodedRescue{r.Apply && !r.Limited(), r.Apply && r.Limited(), r.Account, r.Stream, r.Meta})
}

// UnmarshalJSON implements json.Unmarshaler.
func (r *RescueRequest) UnmarshalJSON(data []byte) error {
	var e encodedRescue
	if err := json.Unmarshal(data, &e); err != nil {
		return err
	}
	*r = RescueRequest{Account: e.Account, Stream: e.Stream, Meta: e.Meta}
	r.Apply = e.Apply || (e.ApplyOne && r.Limited())
	return nil
}

// RescueTimeout is a little below the time for which the command waits.
const RescueTimeout = 55 * time.Second

// StreamingLostVerb declares the unavailable messages of a channel lost. It takes a [StreamingLostRequest], and
// responds with an engine.DeclarationResult.
const StreamingLostVerb = "STREAMING.LOST"

// StreamingLostRequest is the request of [StreamingLostVerb].
type StreamingLostRequest struct {
	Channel string `json:"channel"`
	engine.Declaration
}
