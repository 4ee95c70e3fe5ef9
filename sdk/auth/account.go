package auth

import "time"

// Account is the content of an account document, such as an account JWT, independent of its format. A driver must not
// modify an Account after returning it.
type Account struct {
	Name  string // the name that Identity.Account refers to
	Label string // display name
	Tags  []string
	// Expires is when the document expires; zero means never.
	Expires time.Time

	Limits AccountLimits
	// DefaultPermissions apply to users without permissions of their own; nil permits everything.
	DefaultPermissions *Permissions
	// Reserved lists literal subjects that no user of the account may publish to, regardless of permissions.
	Reserved []string
	Exports  []Export
	Imports  []Import
	Mappings []Mapping
	// Trace configures tracing of messages with a traceparent header; nil disables it.
	Trace *Trace
	// Streams are the account's JetStream limits. If it is empty, the account cannot have streams.
	Streams []StreamLimits
}

// StreamLimits are an account's JetStream limits for one tier. A negative value means unlimited.
type StreamLimits struct {
	// Tier selects the streams by replica count, such as "R3". Empty means all streams.
	Tier             string
	MaxMemory        int64 // bytes of all streams in memory
	MaxStorage       int64 // bytes of all other streams
	MaxStreams       int64
	MaxConsumers     int64 // per stream
	MaxAckPending    int64 // unacknowledged messages per consumer
	MaxStreamMemory  int64 // bytes of one stream in memory
	MaxStreamStorage int64 // bytes of any other single stream
	BytesRequired    bool  // every stream must set max_bytes
}

// Trace configures message tracing for messages with a traceparent header.
type Trace struct {
	// Destination is the literal subject that receives trace events. Any other value disables tracing.
	Destination string
	// Sampling is the percentage of messages to trace. A value outside 1 to 100 means all.
	Sampling int
}

// AccountLimits are an account's limits. A negative value means unlimited, and 0 allows none.
type AccountLimits struct {
	MaxConnections   int64 // concurrent connections, including leaf nodes
	MaxSubscriptions int64 // per connection
	MaxPayload       int64 // bytes of header and body of one message
	MaxLeafnodes     int64 // concurrent leaf node connections
}

// Unlimited returns AccountLimits with every limit disabled.
func Unlimited() AccountLimits {
	return AccountLimits{MaxConnections: -1, MaxSubscriptions: -1, MaxPayload: -1, MaxLeafnodes: -1}
}

// Export makes subjects of an account available to other accounts.
type Export struct {
	Service bool // a service export; otherwise a stream export
	Subject string
	// TokenPosition is the position, from 1, of the token of Subject that must equal the importing account's name. 0
	// means none.
	TokenPosition int
	// Private restricts the export to importers with an [Activation] that one of Signers signed and that is not
	// revoked. Revoked maps an account, or "*" for all accounts, to the latest issue time that is revoked.
	Private bool
	Signers []string
	Revoked map[string]time.Time

	// The remaining fields apply only to services.
	Response   Response
	Threshold  time.Duration // 0 means the default
	Latency    *Latency
	AllowTrace bool
}

// Response is the response type of a service export.
type Response uint8

// The response types.
const (
	SingleResponse  Response = iota // one message
	StreamResponse                  // any number of messages, ended by an empty one
	ChunkedResponse                 // one message in chunks, ended by an empty one
)

// Latency configures latency tracking for a service: measurements are published to Subject.
type Latency struct {
	Subject string
	// Sampling is the percentage of requests to measure, 1 to 100. With 0, the headers of each request decide.
	Sampling int
}

// Import imports a stream or service that another account exports.
type Import struct {
	Service bool
	Account string // the exporting account
	Subject string // the subject in the exporting account
	// To is the local subject, in which "*", in order, or $n stands for the n-th
	// wildcard of Subject; empty means Subject.
	To string
	// Prefix is an alternative to To, for streams only: the local subject is Subject with this prefix.
	Prefix string
	// Share sends details of the requesting client to the service.
	Share bool
	// AllowTrace applies only to streams.
	AllowTrace bool
	// Activation is the activation token that the exporter issued, or nil.
	Activation *Activation
}

// Activation lets one account import a private export.
type Activation struct {
	// Signer is the public key of the signer. A post-quantum token does not contain that key, so for such a token it
	// is the JWT itself, which the server verifies with the Signers of the export.
	Signer  string
	Subject string // the subject that may be imported, including all subjects that it matches
	Issued  time.Time
	Expires time.Time // zero means never
}

// Mapping rewrites the subjects that the account's clients publish to.
type Mapping struct {
	Source       string
	Destinations []Destination
}

// Destination is one target of a mapping.
type Destination struct {
	Subject string
	Weight  int    // percent, 0 to 100
	Cluster string // only servers of this cluster use it; empty: all
}
