package transfer

import "github.com/trellismq/trellis/plugins/jetstream/api"

// The operations.
const (
	Check   = "CHECK"   // takes a CheckRequest; the stream need not exist
	Write   = "WRITE"   // takes a part of a Batch, or nothing to ask for the State
	Prepare = "PREPARE" // takes a PrepareRequest
	Open    = "OPEN"    // takes an OpenRequest
)

// Endpoint returns the subject of an operation without the prefix of the API.
func Endpoint(stream, operation string) string { return "STREAM.RESTORE." + stream + "." + operation }

// CheckRequest asks whether a stream of some size, with its consumers, could be created. It changes nothing.
type CheckRequest struct {
	Config    api.StreamConfig     `json:"config"`
	Bytes     uint64               `json:"bytes"`
	Consumers []api.ConsumerConfig `json:"consumers,omitempty"`
	// Transforms are the names of those that the stream and its consumers need.
	Transforms []string `json:"transforms,omitempty"`
}

// TransformsHeader on a STREAM.INFO request asks for the transforms that concern the stream. The response then has the
// same header, with a JSON list of [Transform].
const TransformsHeader = "Trellis-Migrate-Transforms"

// Transform is one that selects subjects of a stream.
type Transform struct {
	Name      string `json:"name"`
	OnDeliver bool   `json:"on_deliver,omitempty"`
}

// FeaturesHeader is like [TransformsHeader]. Its response has [Features].
const FeaturesHeader = "Trellis-Migrate-Features"

// Features are what the server of a stream runs besides streams, and nats-server lacks.
type Features struct {
	Streaming bool `json:"streaming,omitempty"` // NATS Streaming, in any account
	// Transforms are those that select messages of the stream's account, on any subject.
	Transforms []Transform `json:"transforms,omitempty"`
}

// CheckResponse answers a CheckRequest.
type CheckResponse struct {
	api.Response
	// Room has an entry for each server, in a fixed order. It is empty if the servers have no limit for the stream.
	Room []Room `json:"room,omitempty"`
	// MissingTransforms are those of the request that the account does not have.
	MissingTransforms []string `json:"missing_transforms,omitempty"`
	// Senders are the accounts whose messages imports bring to the stream's subjects. An empty name stands for those
	// that may import some of the subjects as a service.
	Senders []string `json:"senders,omitempty"`
}

// Room is what a server has left of its limit for a storage type, in bytes.
type Room struct {
	Unreserved int64 `json:"unreserved"`
	Unused     int64 `json:"unused"`
}

// State is the committed state of a stream.
type State struct {
	Origin    string `json:"origin,omitempty"` // the value of metakey.Origin at its creation
	Closed    bool   `json:"closed,omitempty"`
	Messages  uint64 `json:"messages"`
	Bytes     uint64 `json:"bytes"`
	First     uint64 `json:"first_seq"`
	Last      uint64 `json:"last_seq"`
	Consumers int    `json:"consumers"`
}

// Response answers Write, Prepare and Open. On a stream that is not closed they change nothing.
type Response struct {
	api.Response
	State
	Checksum Checksum `json:"checksum,omitzero"` // of Batch.Verify, as read back from the store
	Account  string   `json:"account,omitempty"` // the name of the stream's account; only Write sets it
}

// PrepareRequest gives a closed copy what it needs besides its messages.
type PrepareRequest struct {
	// Replace first deletes the consumers of earlier requests.
	Replace   bool                `json:"replace,omitempty"`
	Consumers []*api.ConsumerInfo `json:"consumers,omitempty"`
	Followers []Follower          `json:"followers,omitempty"`
	// Offsets has, by position in the stream's sources, the upstream sequence up to which each has been copied.
	Offsets map[int]uint64 `json:"offsets,omitempty"`
	// Sourced applies to the other sources. It has the upstream sequence in the last Nats-Stream-Source header of each,
	// by the header's first, third and fourth field, which are joined with blanks.
	Sourced map[string]uint64 `json:"sourced,omitempty"`
	// Settled is set if some consumer of the stream may have given messages up at its max_deliver.
	Settled *Settled `json:"settled,omitempty"`
	// Unacked has, by name, what some of the consumers still wait for. Any other waits for all that it has delivered
	// above its ack floor.
	Unacked map[string]*Unacked `json:"unacked,omitempty"`
}

// Unacked has the sequences above a consumer's ack floor that it has passed, and that are not acknowledged.
type Unacked struct {
	Delivered []uint64 `json:"delivered,omitempty"`
	Held      []uint64 `json:"held,omitempty"` // each waits for an earlier message with its key
}

// Settled sums up all consumers of a stream.
type Settled struct {
	Floor uint64 `json:"floor"` // the lowest ack floor
	// Redelivered is the sum of num_redelivered of those that may have given messages up, or -1 if unknown.
	Redelivered int `json:"redelivered"`
}

// MayHaveGivenUp reports whether a consumer's info allows that messages have reached its max_deliver. They stay in
// num_redelivered, unless they had a single delivery.
func MayHaveGivenUp(i *api.ConsumerInfo) bool {
	switch limit := i.Config.MaxDeliver; {
	case i.Config.AckPolicy == api.AckNone:
		return false
	case limit == 1:
		return i.Delivered.Consumer > 0 || i.NumRedelivered > 0
	case limit > 1:
		return i.NumRedelivered > 0
	}
	return i.NumRedelivered > i.NumAckPending // it has had a limit
}

// Follower is a mirror or source on an interest or work queue stream. It gets its durable consumer before the stream
// opens, because new messages would not be kept for it otherwise.
type Follower struct {
	Account string           `json:"account,omitempty"` // empty for that of the upstream
	Stream  string           `json:"stream"`
	Origin  api.StreamSource `json:"origin"`
	Mirror  bool             `json:"mirror,omitempty"`
	Seq     uint64           `json:"seq"` // the consumer starts after this sequence
}

// OpenRequest opens a closed copy, provided that it still is as it was verified.
type OpenRequest struct {
	Expect State `json:"expect"`
}
