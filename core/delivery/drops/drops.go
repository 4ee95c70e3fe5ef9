package drops

import (
	"sync"
	"sync/atomic"
	"time"
)

// Cause is why messages were dropped.
type Cause uint8

// The causes.
const (
	InboxFull Cause = iota
	StreamRefused
	StreamClosed
	SlowConsumer
	NoStall
	TooLarge
	InvalidSubject
	Masked
	SplitFailed
	RejectsFull
	APIQueueFull
	NoLeader
	ConnectionClosed
	Command
	ClientEvent
	PublishFailed
	MQTTRefused
	NumCauses
)

var names = [NumCauses]string{
	InboxFull: "inbox_full", StreamRefused: "stream_refused", StreamClosed: "stream_closed",
	SlowConsumer: "slow_consumer", NoStall: "no_stall", TooLarge: "too_large", InvalidSubject: "invalid_subject",
	Masked: "masked", SplitFailed: "split_failed", RejectsFull: "rejects_full", APIQueueFull: "api_queue_full",
	NoLeader: "no_leader", ConnectionClosed: "connection_closed", Command: "command", ClientEvent: "client_event",
	PublishFailed: "publish_failed", MQTTRefused: "mqtt_refused",
}

// String returns the name that metrics and the log use.
func (c Cause) String() string { return names[c] }

// In each interval, a cause has one warning for each of up to maxWarnings receivers.
const (
	interval    = 10 * time.Second
	maxWarnings = 16
)

// Log holds the counts of one server. It is safe for concurrent use.
type Log struct {
	now      func() time.Time
	warnf    func(format string, args ...any)
	counts   [NumCauses]atomic.Int64
	unlogged [NumCauses]atomic.Bool // the last report gave no warning

	mu     sync.Mutex // guards warned
	warned [NumCauses]warnings
}

// warnings are those of one cause in the current interval.
type warnings struct {
	since     time.Time
	receivers map[uint64]bool
}

// New returns an empty log.
func New(now func() time.Time, warnf func(format string, args ...any)) *Log {
	return &Log{now: now, warnf: warnf}
}

// Total returns the number of messages with a cause.
func (l *Log) Total(c Cause) int64 { return l.counts[c].Load() }

// Count adds messages whose loss the caller logs itself.
func (l *Log) Count(c Cause, messages int64) { l.counts[c].Add(messages) }

// Report counts messages and warns of them, unless it has just done so for the same receiver, which a number
// such as its connection ID identifies. describe names that receiver and the reason.
func (l *Log) Report(c Cause, messages int64, receiver uint64, describe func() string) {
	total := l.counts[c].Add(messages)
	due := l.due(c, receiver)
	l.unlogged[c].Store(!due)
	if due {
		l.warnf("Dropping messages for %s (cause %s, %d on this server so far)", describe(), c, total)
	}
}

// LogTotals warns of the causes whose last warning is outdated. A server that stops has no metrics to show them.
func (l *Log) LogTotals() {
	for c := range NumCauses {
		if l.unlogged[c].Load() {
			l.warnf("This server has dropped %d messages in all with cause %s", l.Total(c), c)
		}
	}
}

func (l *Log) due(c Cause, receiver uint64) bool {
	now := l.now()
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &l.warned[c]
	if w.receivers == nil || now.Sub(w.since) >= interval {
		*w = warnings{since: now, receivers: make(map[uint64]bool)}
	}
	if w.receivers[receiver] || len(w.receivers) == maxWarnings {
		return false
	}
	w.receivers[receiver] = true
	return true
}
