package streamhost

import (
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
	Apply bool `json:"apply"`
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
