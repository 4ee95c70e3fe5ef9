package streamhost

import (
	"encoding/json"
	"time"

	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// The administrative requests that end a wait.
var (
	// Rescue finds the groups that have lost their majority.
	Rescue = admin.Define[RescueRequest, []meta.Rescue](admin.ClusterRescue)
	// StreamingRescue is Rescue for a NATS Streaming cluster. In its response Stream is a channel, or empty for the
	// registry.
	StreamingRescue = admin.Define[RescueRequest, []meta.Rescue](admin.StreamingRescue)
	// StreamingLost declares the unavailable messages of a channel lost.
	StreamingLost = admin.Define[StreamingLostRequest, engine.DeclarationResult](admin.StreamingLost)
)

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

// StreamingLostRequest is the request of [StreamingLost].
type StreamingLostRequest struct {
	Channel string `json:"channel"`
	engine.Declaration
}
