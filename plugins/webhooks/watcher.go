package webhooks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// infoInterval is how often the info of a working consumer is read, and infoRetryInterval that of another one.
	infoInterval      = 5 * time.Second
	infoRetryInterval = time.Second
	apiTimeout        = 5 * time.Second
)

// With countMissedHeader in the request for a consumer's info, the response has missedHeader.
const (
	countMissedHeader = "Trellis-Count-Missed"
	missedHeader      = "Trellis-Missed"
)

// checkHeader keeps that request out of the account's statistics and advisories.
const checkHeader = "Trellis-Check"

// consumerInfo is the response to that request.
type consumerInfo struct {
	jetstream.ConsumerInfo
	Error  *jetstream.APIError `json:"error"`
	missed uint64
	// countsMissed is set by the leaders that know missedHeader. Those also leave giveBack uncounted.
	countsMissed bool
}

// errUnsuitable starts the reasons for which a consumer is refused.
var errUnsuitable = errors.New("refuses its consumer")

// consumerState is what a server has last learnt about an endpoint's consumer.
type consumerState struct {
	// config is nil while the consumer must not be pulled from. It outlasts an info request that gets no answer.
	config *jetstream.ConsumerConfig
	// problem follows the endpoint's name in a sentence.
	problem      error
	problemSince time.Time
	paused       bool
	takesBack    bool // the leader is known not to count a delivery that is given back
	// backlog counts the messages that are not acknowledged yet. It was last seen to be 0 at emptyAt.
	backlog uint64
	emptyAt time.Time
	unacked int // those of the backlog that have been delivered
	// floor is the ack floor, which has stood still with a backlog since floorSince.
	floor      uint64
	floorSince time.Time
	// The latest info is from readAt. The latest one that showed progress, or the start of a backlog, is from movedAt.
	readAt, movedAt time.Time
	lastAck         time.Time // by the clock of the stream's leader
	// missed counts the messages that the stream's limits have removed before they were acknowledged.
	missed uint64
}

// watcher follows the configuration and the progress of an endpoint's consumer.
type watcher struct {
	source
	log     *slog.Logger
	timeout func() time.Duration // of the endpoint's requests
	stale   signal               // asks for a refresh
	updated signal               // follows each one

	mu    sync.Mutex // guards state
	state consumerState
}

func newWatcher(from source, log *slog.Logger, timeout func() time.Duration) *watcher {
	return &watcher{
		source: from, log: log, timeout: timeout, stale: newSignal(), updated: newSignal(),
		state: consumerState{problem: errors.New("has not read its consumer yet"), problemSince: time.Now()},
	}
}

func (w *watcher) current() consumerState {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state
}

func (w *watcher) run(ctx context.Context, js jetstream.JetStream) {
	for ctx.Err() == nil {
		interval := infoInterval
		if state := w.refresh(ctx, js); state.problem != nil || state.paused {
			interval = infoRetryInterval
		}
		w.stale.wait(ctx, interval)
	}
}

// refresh reads the consumer's info, and returns the new state.
func (w *watcher) refresh(ctx context.Context, js jetstream.JetStream) consumerState {
	defer w.updated.raise()
	info, err := w.readInfo(ctx, js)
	if err != nil && ctx.Err() != nil {
		return consumerState{problem: err}
	}
	if err != nil {
		w.fail(err)
	} else {
		w.update(info)
	}
	return w.current()
}

// requestInfo does without the client's JetStream API, which has no access to the headers.
func (w *watcher) requestInfo(ctx context.Context, nc *nats.Conn) (*consumerInfo, error) {
	request := nats.NewMsg(jetstream.DefaultAPIPrefix + "CONSUMER.INFO." + w.stream + "." + w.consumer)
	request.Header.Set(countMissedHeader, "true")
	request.Header.Set(checkHeader, "true")
	response, err := nc.RequestMsgWithContext(ctx, request)
	if err != nil {
		return nil, err
	}
	var info consumerInfo
	switch err := json.Unmarshal(response.Data, &info); {
	case err != nil:
		return nil, err
	case info.Error != nil:
		return nil, info.Error
	case info.Config.DeliverSubject != "":
		return nil, jetstream.ErrNotPullConsumer
	}
	info.missed, _ = strconv.ParseUint(response.Header.Get(missedHeader), 10, 64) // nats-server sends none
	info.countsMissed = response.Header.Get(missedHeader) != ""
	return &info, nil
}

func (w *watcher) readInfo(ctx context.Context, js jetstream.JetStream) (*consumerInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, apiTimeout)
	defer cancel()
	info, err := w.requestInfo(ctx, js.Conn())
	switch {
	case errors.Is(err, jetstream.ErrStreamNotFound):
		return nil, fmt.Errorf("waits for the stream %q in the account %q: %w", w.stream, w.account, err)
	case errors.Is(err, jetstream.ErrConsumerNotFound):
		return nil, fmt.Errorf("waits for the consumer %q of the stream %q: %w", w.consumer, w.stream, err)
	case errors.Is(err, jetstream.ErrNotPullConsumer):
		return nil, fmt.Errorf("%w: it is a push consumer", errUnsuitable)
	case err != nil:
		return nil, fmt.Errorf("gets no answer from JetStream in the account %q about the consumer %q of %q: %w",
			w.account, w.consumer, w.stream, err)
	}
	return info, checkConsumer(&info.Config, w.timeout())
}

func checkConsumer(c *jetstream.ConsumerConfig, timeout time.Duration) error {
	switch {
	case c.AckPolicy != jetstream.AckExplicitPolicy:
		return fmt.Errorf("%w: its ack_policy must be explicit", errUnsuitable)
	case len(c.BackOff) > 0:
		return fmt.Errorf("%w: it has a backoff, but the endpoint's retry sets the delays", errUnsuitable)
	case c.AckWait <= timeout && c.AckWait < time.Second: // too short to rely on progress reports
		return fmt.Errorf("%w: its ack_wait of %v must be at least 1s, or exceed the endpoint's timeout of %v",
			errUnsuitable, c.AckWait, timeout)
	case len(c.PriorityGroups) > 0:
		return fmt.Errorf("%w: it has priority groups", errUnsuitable)
	case c.Metadata[api.ForwardKey] != "":
		return fmt.Errorf("%w: it forwards its messages, and a webhook needs a consumer of its own", errUnsuitable)
	}
	return nil
}

// isMissing reports whether an error says that the consumer or its stream does not exist.
func isMissing(err error) bool {
	return errors.Is(err, jetstream.ErrStreamNotFound) || errors.Is(err, jetstream.ErrConsumerNotFound)
}

// fail records why the consumer cannot be used or read.
func (w *watcher) fail(problem error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.state.problem == nil || w.state.problem.Error() != problem.Error() {
		w.log.Warn("A webhook cannot read its messages", "reason", problem)
	}
	if w.state.problem == nil {
		w.state.problemSince = time.Now()
	}
	if isMissing(problem) || errors.Is(problem, errUnsuitable) {
		w.state = consumerState{problemSince: w.state.problemSince}
	}
	w.state.problem = problem
}

func (w *watcher) update(info *consumerInfo) {
	w.mu.Lock()
	defer w.mu.Unlock()
	old := w.state
	w.state = consumerState{
		config: &info.Config, paused: info.Paused, backlog: info.NumPending + uint64(info.NumAckPending),
		floor: info.AckFloor.Stream, floorSince: old.floorSince, emptyAt: old.emptyAt, unacked: info.NumAckPending,
		readAt: time.Now(), movedAt: old.movedAt, missed: info.missed, takesBack: info.countsMissed,
	}
	if last := info.AckFloor.Last; last != nil {
		w.state.lastAck = *last
	}
	// The ack floor is no sign of progress, since it also rises when limits remove messages.
	if old.backlog == 0 || w.state.lastAck.After(old.lastAck) {
		w.state.movedAt = w.state.readAt
	}
	if w.state.backlog == 0 {
		w.state.emptyAt = time.Now()
	}
	if old.backlog == 0 || old.floor != w.state.floor {
		w.state.floorSince = time.Now()
	}
	if old.problem != nil {
		w.log.Info("A webhook reads its consumer", "stream", w.stream, "consumer", w.consumer)
	}
	if lacksDeadLetter(&info.Config) && !lacksDeadLetter(old.config) {
		w.log.Warn("The consumer of a webhook has max_deliver but no dead letter, so it skips failing messages",
			"missing", api.DeadLetterKey)
	}
}

func lacksDeadLetter(c *jetstream.ConsumerConfig) bool {
	return c != nil && c.MaxDeliver > 0 && c.Metadata[api.DeadLetterKey] == ""
}
