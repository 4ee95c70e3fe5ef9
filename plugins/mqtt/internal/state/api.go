package state

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/session"
	"github.com/trellismq/trellis/internal/base/logf"
)

// Config is the fixed configuration of a [Manager].
type Config struct {
	Broker     *broker.Broker
	Clock      clock.Clock
	Log        logf.Logger
	ServerName string
	// Standalone says that no other server can reach the streams. Every record is then this server's, even if it was
	// stored under another name: a server without server_name has a new one at each start.
	Standalone bool
	// Cluster names the servers that have the same users: it is the configured name of the cluster, or else the server.
	Cluster string
	// Directory is where the server keeps its small files, or "" if it has no such folder.
	Directory string
	// Address is that of the MQTT port, or "" if it is random. It tells servers of one name on a machine apart.
	Address string
	// MaxSubject is the length in bytes of the longest text that may be part of a subject.
	MaxSubject int
	// MaxPayload returns the size in bytes of the largest message between servers. It is not used if Standalone is set.
	MaxPayload func() int
	// Domain returns the JetStream domain of an account's API requests, which is empty for the server's own, and the
	// domain in the subjects of its sessions, which may be empty.
	Domain func(account string) (api, sessions string)
	// SharesAPI reports whether an account's requests cross leaf node connections without a domain. Nil means no.
	SharesAPI func(account string) bool
	// Replicas returns the number of replicas of new streams, if Settings.StreamReplicas is not positive. Nil means 1.
	Replicas func() int
	// Topic returns the MQTT topic of a subject.
	Topic func(subject string) string
	// AwaitPublications waits until what transforms have published in an account is sent. It reports false if ctx ends
	// before that. It may be nil.
	AwaitPublications func(ctx context.Context, account string) bool
	// AwaitStreamList waits until this server knows which subjects the cluster's streams capture. It may be nil.
	AwaitStreamList func()
}

// Settings are the options of the mqtt block. A zero value selects the default.
type Settings struct {
	AckWait                   time.Duration
	APITimeout                time.Duration
	MaxAckPending             int
	StreamReplicas            int
	ConsumerMemoryStorage     bool
	ConsumerInactiveThreshold time.Duration
	RejectQoS2                bool
	MaxSessionExpiry          uint32 // seconds; 0 for no limit
	// Allows reports whether the configuration has a user who may publish on a subject. Nil means that it has no users.
	Allows func(account, user, subject string) bool
}

// Client encodes the packets of one connection. Any goroutine may call it, one call at a time for the Append methods.
// Its methods must not block, and only Disconnect may call the session.
type Client interface {
	// AppendPublish appends a PUBLISH packet. It returns dst unchanged if the client cannot receive the message, for
	// example because of its size; the message then counts as acknowledged.
	AppendPublish(dst []byte, d *Delivery) []byte
	// AppendAck appends an acknowledgement. Level 4 omits the reason.
	AppendAck(dst []byte, kind Ack, id uint16, reason Reason) []byte
	// AppendRefusal is AppendAck with a reason string, if the client takes one.
	AppendRefusal(dst []byte, kind Ack, id uint16, reason Reason, text string) []byte
	// Certificate returns the subject of the retained copy that Sparkplug B makes of a message, or nil.
	Certificate(subject []byte) []byte
	// Disconnect closes the connection because of ErrTakenOver, ErrGivenUp, ErrProtocol, ErrReceiveMaximum,
	// ErrHeldUp or a JetStream failure. The cause has been logged.
	Disconnect(cause error)
}

// Ack is the packet type of an acknowledgement.
type Ack uint8

// The acknowledgements, with their MQTT packet types.
const (
	PubAck Ack = iota + 4
	PubRec
	PubRel
	PubComp
)

// Reason is an MQTT 5 reason code.
type Reason uint8

// The reason codes that this package produces.
const (
	Success                Reason = 0x00
	Unspecified            Reason = 0x80
	ImplementationSpecific Reason = 0x83
	NotAuthorized          Reason = 0x87
	IdentifierInUse        Reason = 0x91
	IdentifierNotFound     Reason = 0x92
	QuotaExceeded          Reason = 0x97
)

// Errors of [Manager.Connect] and [Session.Subscribe], and causes of [Client.Disconnect]. Use errors.Is. Any other
// error is a failure of JetStream.
var (
	ErrClientIDCollision = errors.New("stored session does not match client ID")
	ErrFlapping          = errors.New("client ID was taken over less than a second ago")
	ErrBusy              = errors.New("in the process of connecting")
	ErrQuota             = errors.New("quota exceeded")
	ErrGivenUp           = errors.New("the cluster has given this server up")
	ErrTakenOver         = errors.New("session taken over")
	ErrProtocol          = errors.New("protocol violation")
	ErrReceiveMaximum    = errors.New("receive maximum exceeded")
	ErrHeldUp            = errors.New("too many messages wait for a stream or a transform")
)

// NeverExpires is the session expiry interval of a session without an end.
const NeverExpires = math.MaxUint32

// ConnectRequest describes an authenticated connection.
type ConnectRequest struct {
	Conn     *session.Conn
	Client   Client
	ClientID string // not empty
	Level    uint8  // 4 or 5
	// CleanStart discards a stored session.
	CleanStart bool
	// Expiry is the session expiry interval in seconds. Level 4 has 0 with a clean session, and otherwise NeverExpires
	// or max_session_expiry.
	Expiry uint32
	// ReceiveMaximum is the client's limit, and ServerReceiveMaximum the one in CONNACK. 0 is none.
	ReceiveMaximum, ServerReceiveMaximum uint16
	// Will is nil for none. The session publishes it, under the connection's permissions and transforms.
	Will *Will
}

// Message is an application message from a client, before mappings, permissions and transforms. The session copies
// what it keeps.
type Message struct {
	Subject, Reply []byte
	// Header is the complete header block of the core message: Nmqtt-Pub first, then the MQTT 5 properties, including
	// Nmqtt-Expires and Nmqtt-Response-Topic. The session adds Nats-TTL and Nmqtt-Origin to stored copies.
	Header  []byte
	Payload []byte
	QoS     uint8
	Retain  bool
	Dup     bool
	ID      uint16 // the packet identifier, if QoS is above 0
}

// Will is the will of a connection.
type Will struct {
	Message        // without Nmqtt-Expires
	Delay   uint32 // the will delay interval in seconds
	Expiry  uint32 // the message expiry interval in seconds, or 0 for none
}

// Subscription is one topic filter of a session.
type Subscription struct {
	// Subject is the converted filter. The session adds the parent level of a subject that ends in ".>".
	Subject string
	Share   string // the name of a shared subscription, or ""
	QoS     uint8  // as granted

	NoLocal           bool
	RetainAsPublished bool
	RetainHandling    uint8
	ID                uint32 // the subscription identifier, or 0
}

// Delivery is a stored message on its way to a client. Its slices are valid only during the call.
type Delivery struct {
	Subject []byte // without the prefix of the stream
	// Header is the stored header block. The session does not start to deliver a message after its Nmqtt-Expires.
	Header          []byte
	Payload         []byte
	QoS             uint8
	Retain          bool
	Dup             bool
	ID              uint16
	SubscriptionIDs []uint32
}

// Disconnection describes the end of a connection.
type Disconnection struct {
	// DiscardWill is set after a normal DISCONNECT. The session itself decides about the will of a takeover.
	DiscardWill bool
	// Expiry, if not nil, replaces the session expiry interval.
	Expiry *uint32
}
