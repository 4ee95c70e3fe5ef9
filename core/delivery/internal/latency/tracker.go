package latency

import (
	"bytes"
	"encoding/json"
	"sync"
	"time"

	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/core/clock/timing"
	"github.com/trellismq/trellis/core/delivery/replypath"
	"github.com/trellismq/trellis/core/delivery/requestinfo"
	"github.com/trellismq/trellis/internal/base/accounthash"
	"github.com/trellismq/trellis/internal/base/logf"
)

const (
	// measuredSuffix follows the server's hash in the reply subject of a measured request.
	measuredSuffix = ".T"
	reportPrefix   = "$SYS.LATENCY.M2."
	// reportTimeout is how long a response waits for the report. The metric then lacks the responder's details.
	reportTimeout = 2 * time.Second
	// maxTrackedRequests bounds the unanswered measured requests of other servers.
	maxTrackedRequests = 100_000
)

// Config is the fixed configuration of a [Tracker].
type Config struct {
	ServerName string
	Clock      *timing.Clock
	Log        logf.Logger
	// SystemAccount returns the name of the system account, if there is one.
	SystemAccount func() (name string, exists bool)
	// Publish publishes a metric or a report in an account.
	Publish func(account, subject string, document []byte) error
}

// Tracker holds the measurements of one server that involve another. After Init it is safe for concurrent use.
type Tracker struct {
	config      Config
	replySuffix string

	mu      sync.Mutex                     // guards the fields below
	tracked map[requestKey]*trackedRequest // requests of other servers
	merging map[requestKey]*pendingMerge   // requests of this server
}

type requestKey struct{ account, reply string }

type trackedRequest struct {
	arrived time.Time
	expiry  clock.Timer
}

// Init prepares the tracker.
func (l *Tracker) Init(c Config) {
	l.config = c
	l.replySuffix = accounthash.Of(c.ServerName) + measuredSuffix
}

// ReplySuffix returns the last tokens of the reply subject of a request that this server measures.
func (l *Tracker) ReplySuffix() string { return l.replySuffix }

// IsMeasured reports whether reply belongs to a measured request.
func IsMeasured(reply []byte) bool {
	const prefix, suffix = replypath.ImportPrefix, measuredSuffix
	n := len(reply)
	return n > len(prefix)+len(suffix) && string(reply[n-len(suffix):]) == suffix &&
		string(reply[:len(prefix)]) == prefix
}

// TrackRequest records the arrival of another server's measured request.
func (l *Tracker) TrackRequest(account string, reply []byte) {
	key := requestKey{account, string(reply)}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tracked[key] != nil || len(l.tracked) >= maxTrackedRequests {
		return
	}
	if l.tracked == nil {
		l.tracked = make(map[requestKey]*trackedRequest)
	}
	t := &trackedRequest{arrived: l.config.Clock.Now()}
	l.tracked[key] = t
	l.config.Clock.Arm(&t.expiry, exchange.DefaultThreshold, func(time.Time) { l.untrack(key) })
}

func (l *Tracker) untrack(key requestKey) *trackedRequest {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.tracked[key]
	delete(l.tracked, key)
	return t
}

// ReportResponse sends the service time to the requester's server, if reply is that of a tracked request.
func (l *Tracker) ReportResponse(account string, reply []byte, describeResponder func() *requestinfo.Info) {
	if !IsMeasured(reply) {
		return
	}
	t := l.untrack(requestKey{account, string(reply)})
	if t == nil {
		return
	}
	l.config.Clock.Stop(&t.expiry)
	system, exists := l.config.SystemAccount()
	if !exists {
		return
	}
	now, responder := l.config.Clock.Now().UTC(), describeResponder()
	took := now.Sub(t.arrived).Nanoseconds()
	document, _ := json.Marshal(Report{account, string(reply), metric{ // these types always encode
		Type: metricType, Timestamp: now, Status: OK.code, Responder: responder, Start: t.arrived.UTC(),
		Service: max(took-responder.RTT, 0), Total: took,
	}})
	name := bytes.TrimSuffix(reply, []byte(measuredSuffix))
	server := string(name[bytes.LastIndexByte(name, '.')+1:])
	if err := l.config.Publish(system, reportPrefix+server, document); err != nil {
		l.config.Log.Debugf("Service latency report for %q is not published: %v", string(reply), err)
	}
}
