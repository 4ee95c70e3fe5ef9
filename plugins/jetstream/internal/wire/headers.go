package wire

import (
	"bytes"
	"math"
	"strconv"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// Headers with which a publisher controls how a message is stored.
const (
	HeaderMsgID                  = "Nats-Msg-Id"
	HeaderMQTTReceipt            = "Nmqtt-Receipt"
	HeaderExpectedStream         = "Nats-Expected-Stream"
	HeaderExpectedLastSeq        = "Nats-Expected-Last-Sequence"
	HeaderExpectedLastSubjectSeq = "Nats-Expected-Last-Subject-Sequence"
	HeaderExpectedLastSubject    = "Nats-Expected-Last-Subject-Sequence-Subject"
	HeaderExpectedLastMsgID      = "Nats-Expected-Last-Msg-Id"
	HeaderRollup                 = "Nats-Rollup"
	HeaderTTL                    = "Nats-TTL"
	HeaderIncrement              = "Nats-Incr"
	HeaderBatchID                = "Nats-Batch-Id"
	HeaderBatchSequence          = "Nats-Batch-Sequence"
	HeaderBatchCommit            = "Nats-Batch-Commit"

	// ExpectedPrefix and BatchPrefix start the names of all headers of their kind.
	ExpectedPrefix = "Nats-Expected-"
	BatchPrefix    = "Nats-Batch-"
)

// Values of HeaderRollup.
const (
	RollupSubject = "sub"
	RollupAll     = "all"
)

// Headers of message schedules and of the messages that they produce.
const (
	HeaderSchedule       = "Nats-Schedule"
	HeaderScheduleZone   = "Nats-Schedule-Time-Zone"
	HeaderScheduleTTL    = "Nats-Schedule-TTL"
	HeaderScheduleRollup = "Nats-Schedule-Rollup"
	HeaderScheduleTarget = "Nats-Schedule-Target"
	HeaderScheduleSource = "Nats-Schedule-Source"
	HeaderScheduler      = "Nats-Scheduler"
	HeaderScheduleNext   = "Nats-Schedule-Next"
)

// Headers that the server adds to the messages that it stores.
const (
	HeaderStreamSource   = "Nats-Stream-Source"
	HeaderCounterSources = "Nats-Counter-Sources"
	HeaderMarkerReason   = "Nats-Marker-Reason" // identifies a delete marker
)

// Headers of deliveries, status messages, direct get responses and republished messages.
const (
	HeaderStream          = "Nats-Stream"
	HeaderSubject         = "Nats-Subject"
	HeaderSequence        = "Nats-Sequence"
	HeaderTimeStamp       = "Nats-Time-Stamp"
	HeaderLastSequence    = "Nats-Last-Sequence"
	HeaderUpToSequence    = "Nats-UpTo-Sequence"
	HeaderNumPending      = "Nats-Num-Pending"
	HeaderPendingMessages = "Nats-Pending-Messages"
	HeaderPendingBytes    = "Nats-Pending-Bytes"
	HeaderLastConsumer    = "Nats-Last-Consumer"
	HeaderLastStream      = "Nats-Last-Stream"
	HeaderUnavailable     = "Trellis-Unavailable"
	HeaderStalled         = "Nats-Consumer-Stalled"
	HeaderMsgSize         = "Nats-Msg-Size"
	HeaderPinID           = "Nats-Pin-Id"
)

// Headers of API requests.
const (
	HeaderRequiredLevel = "Nats-Required-Api-Level"
	// HeaderRequestInfo describes a requester in another account. It is never stored.
	HeaderRequestInfo = "Nats-Request-Info"
	// HeaderStreamIdentity lets a mirror or source detect that its upstream was deleted and created again.
	HeaderStreamIdentity = "Nats-Stream-Identity"
	// HeaderStreamCreated tells a source when its upstream was created or restored, in Unix ns. A mirror omits it.
	HeaderStreamCreated = "Trellis-Stream-Created"
	// HeaderConsumerOwner has the ID of the stream whose mirror or source asks for a consumer.
	HeaderConsumerOwner = "Trellis-Consumer-Owner"
	// HeaderOwnerLocal is set beside HeaderConsumerOwner if the mirror or source has no external API prefix.
	HeaderOwnerLocal = "Trellis-Owner-Local"
)

// NeedsNewerAPI reports whether a header block requires an API level that this server does not have. An unreadable
// level counts as too new.
func NeedsNewerAPI(block []byte) bool {
	value, found := header.Lookup(block, HeaderRequiredLevel)
	if !found {
		return false
	}
	level, err := strconv.Atoi(subject.View(value))
	return err != nil || level > api.Level
}

// AddStoredAt adds the headers that locate a stored message. timestamp is in Unix ns.
func AddStoredAt(w *header.Writer, stream string, subject []byte, seq uint64, timestamp int64) {
	w.Add(HeaderStream, stream)
	w.AddBytes(HeaderSubject, subject)
	w.AddUint(HeaderSequence, seq)
	w.AddTime(HeaderTimeStamp, time.Unix(0, timestamp))
}

// ParseSequence parses a decimal sequence number. For invalid text it returns a number that no message has, so that
// comparisons with it fail.
func ParseSequence(digits []byte) uint64 {
	n, err := strconv.ParseUint(subject.View(digits), 10, 64)
	if err != nil {
		return math.MaxUint64
	}
	return n
}

// ParseTTL parses the value of HeaderTTL: whole seconds, a Go duration of at least a second, or "never".
func ParseTTL(value []byte) (time.Duration, error) {
	if bytes.EqualFold(value, []byte("never")) {
		return engine.Never, nil
	}
	if seconds, err := strconv.ParseInt(string(value), 10, 64); err == nil {
		if seconds < 1 || seconds > int64(engine.Never/time.Second) {
			return 0, api.ErrMessageTTLInvalid
		}
		return time.Duration(seconds) * time.Second, nil
	}
	ttl, err := time.ParseDuration(string(value))
	if err != nil || ttl < time.Second {
		return 0, api.ErrMessageTTLInvalid
	}
	return ttl.Truncate(time.Second), nil
}
