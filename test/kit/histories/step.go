package histories

import (
	"time"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// What the servers' configuration must have.
const (
	MaxPayload = 8192
	ServerTag  = "any"
	// Transform is the name of a transform for consumers. It must keep the headers of each message.
	Transform = "stamp"
	// MainStore is the default store, and OtherStore a second one.
	MainStore, OtherStore = "main", "other"
)

// The streams that get copies, apart from mirrors.
const (
	Sourced   = "SOURCED"
	Forwarded = "FORWARDED"
	Dead      = "DEAD"
)

// Large is a size that leaves room for the header that Transform adds, but not for those of a dead letter.
const Large = MaxPayload - 20

// Never is longer than any run. No other duration in a history may decide a result.
const Never = 24 * time.Hour

// Headers of every published message.
const (
	// IDHeader has a value that no other message of the history has.
	IDHeader = "Id"
	// ColourHeader is "red" or "blue". Consumers select by it, with RedOnly.
	ColourHeader = "Colour"
	RedOnly      = `has(header.Colour) && header.Colour == "red"`
)

// Header values that the runner replaces, since they depend on what the stream holds.
const (
	LastSeq          = "{last sequence}"
	LastSeqOfSubject = "{last sequence of the subject}"
	LastMsgID        = "{ID of the last message}"
	StoredMsgID      = "{ID of a stored message}"
)

// Header values with which a message soon leaves its stream.
const (
	ShortTTL    = "1s"
	DueSchedule = "@at 2020-01-01T00:00:00Z"
)

// Step is one action. The servers come to rest between two steps.
type Step struct {
	// Action has one of the types below, or is nil.
	Action any
	// Traffic is published during the action and the disturbance. Each message has a Nats-Msg-Id, so that its publisher
	// can repeat it.
	Traffic *Publish
	// Disturbance is for the disturbed twin only. It follows the action at once, unless it is a Backup or a Restore.
	Disturbance *Disturbance
}

// CreateStream creates a stream.
type CreateStream struct{ Config *api.StreamConfig }

// EditStream changes a stream. Each of its configurations changes one more setting, so the last one has all changes.
type EditStream struct{ Configs []*api.StreamConfig }

// DeleteStream deletes a stream with its consumers.
type DeleteStream struct{ Stream string }

// Purge removes messages.
type Purge struct {
	Stream  string
	Request api.PurgeRequest
}

// DeleteMessage deletes the stored message at an index, modulo their number.
type DeleteMessage struct {
	Stream string
	Index  int
}

// DirectGet reads the last message of a subject.
type DirectGet struct{ Stream, Subject string }

// Mode is the way in which a client sends several messages.
type Mode string

// The modes.
const (
	OneByOne    Mode = "one by one"
	Pipelined   Mode = "pipelined"
	AtomicBatch Mode = "atomic batch"
	FastBatch   Mode = "fast batch"
)

// Publish sends messages to a stream.
type Publish struct {
	Stream   string
	Mode     Mode
	Messages []Message
}

// Message is a message to publish.
type Message struct {
	Subject string
	Header  map[string]string
	// Size is that of the payload. At Large, it includes the header.
	Size int
}

// ConsumerName identifies a consumer. No name is used twice in a history.
type ConsumerName struct{ Stream, Consumer string }

// CreateConsumer creates a consumer. A client subscribes to a push consumer only at a Subscribe.
type CreateConsumer struct {
	ConsumerName
	Config *api.ConsumerConfig
}

// EditConsumer is like EditStream.
type EditConsumer struct {
	ConsumerName
	Configs []*api.ConsumerConfig
}

// DeleteConsumer deletes a consumer.
type DeleteConsumer struct{ ConsumerName }

// ResetConsumer takes a pull consumer back to its ack floor.
type ResetConsumer struct{ ConsumerName }

// PauseConsumer pauses or resumes a consumer.
type PauseConsumer struct {
	ConsumerName
	Paused bool
}

// Subscribe starts or ends the worker of a push consumer. A worker acknowledges each message.
type Subscribe struct {
	ConsumerName
	Subscribed bool
}

// The answers to a delivery.
const (
	Ack        = "+ACK"
	Nak        = "-NAK"
	Term       = "+TERM with a reason"
	InProgress = "+WPI" // the client holds the message until an AnswerHeld
)

// Fetch pulls up to Batch messages and answers them, in each of several rounds.
type Fetch struct {
	ConsumerName
	Rounds, Batch int
	Answers       []string // are used in turn
}

// AnswerHeld answers the messages that a client holds.
type AnswerHeld struct {
	ConsumerName
	Answers []string
}

// Drain acknowledges all that a pull consumer has. Each history ends with that, after it has lifted every obstacle.
type Drain struct{ ConsumerName }

// DisturbanceKind is something that an operator or a failure does.
type DisturbanceKind string

// The kinds. Those that affect a server choose the leader of the stream.
const (
	Restart  DisturbanceKind = "restart"
	Kill     DisturbanceKind = "kill"
	StepDown DisturbanceKind = "step-down"
	Scale    DisturbanceKind = "scaling" // between one replica and three
	Move     DisturbanceKind = "move"    // between the two stores
	// Backup begins just before the step's action, which only overwrites messages. It must have every stored subject.
	Backup DisturbanceKind = "backup"
	// Restore backs a stream up and deletes it before the step's action, and restores it afterwards.
	Restore DisturbanceKind = "backup and restore"
	// Outage makes the main store refuse all writes for a while. InDoubt first lets it apply one, and report a failure.
	Outage  DisturbanceKind = "outage"
	InDoubt DisturbanceKind = "commit in doubt"
)

// Disturbance changes how a stream has reached its state, and should not change that state.
type Disturbance struct {
	Kind   DisturbanceKind
	Stream string
}

// Refuses reports whether a stream that gets copies is unable to store any.
func Refuses(c *api.StreamConfig) bool {
	return c.MaxMsgSize == refusingSize || len(c.Subjects) == 1 && c.Subjects[0] == downSubject(c.Name)
}

// refusingSize is a max_msg_size that stops a mirror or a source. A forward would take it for a permanent refusal, so
// its target gets a downSubject instead.
const refusingSize = 1

func downSubject(stream string) string { return "down." + stream }
