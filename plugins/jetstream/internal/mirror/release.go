package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// A worker that is removed asks once for the deletion of its consumer. An upstream in another JetStream may be out of
// reach at that time, and cannot find out by itself that the consumer's owner has ended. So the request is repeated.

const (
	firstReleaseDelay = 5 * time.Second
	// releasePeriod is how long the requests are repeated.
	releasePeriod = 24 * time.Hour
)

// Release is the deletion of the consumer of a former mirror or source on an external upstream.
type Release struct {
	worker   *worker // never runs
	consumer string
}

// Releases returns what is left to do when a stream's configuration changes from old to next, which is nil after its
// deletion.
func Releases(e *env.Stream, old, next *api.StreamConfig) (releases []Release) {
	for _, u := range old.Origins() {
		w := &worker{env: e, upstream: u, naming: namingOf(u, u == old.Mirror, old.Sources)}
		if w.isExternal() && w.ownsConsumer() && !copiesFrom(next, u) {
			releases = append(releases, Release{w, w.consumerName()})
		}
	}
	return releases
}

func copiesFrom(c *api.StreamConfig, upstream *api.StreamSource) bool {
	return c != nil && slices.ContainsFunc(c.Origins(), func(u *api.StreamSource) bool {
		return sameUpstream(u, upstream)
	})
}

// Run returns when the upstream has confirmed that the consumer is gone. current returns the configuration of the
// stream that has the name now, or nil. If that one copies from the upstream, the consumer may be its own, and stays.
func (r Release) Run(ctx context.Context, current func(context.Context) (*api.StreamConfig, error)) {
	e := r.worker.env
	pause, end := wait.Backoff{First: firstReleaseDelay, Limit: maxReleaseDelay}, e.Clock.Now().Add(releasePeriod)
	for delay := firstReleaseDelay; wait.SleepOn(ctx, e.Clock, delay); {
		if e.Clock.Now().After(end) {
			e.Log.Warn("The consumer of a former mirror or source could not be deleted, and may retain messages",
				"upstream", r.worker.upstream.Name, "consumer", r.consumer)
			return
		}
		delay = firstReleaseDelay
		if !e.Broker.Interested(e.Account, string(r.subject())) { // the connection is down
			continue
		}
		config, err := current(ctx)
		delay = pause.Next()
		if err != nil {
			continue
		}
		if copiesFrom(config, r.worker.upstream) {
			return
		}
		confirmed := r.deleteAndConfirm(ctx)
		if confirmed {
			return
		}
	}
}

func (r Release) subject() []byte { return r.worker.deletionSubject(r.consumer) }

func (r Release) deleteAndConfirm(ctx context.Context) bool {
	e, responses := r.worker.env, make(chan bool, 1)
	service, err := e.Broker.NewService(broker.ServiceOptions{
		Name: "release of " + r.worker.upstream.Name,
		Handle: func(m *broker.Message) {
			select {
			case responses <- confirmsDeletion(m.Body()):
			default:
			}
		},
	})
	if err != nil {
		return false
	}
	defer service.Close()
	reply := wire.InboxPrefix + wire.RandomName()
	if service.Subscribe(e.Account, reply, "") != nil {
		return false
	}
	e.Send(service, []broker.Outgoing{{Subject: r.subject(), Reply: []byte(reply)}})
	expired, release := e.Clock.After(createTimeout)
	defer release()
	select {
	case confirmed := <-responses:
		return confirmed
	case <-expired:
	case <-ctx.Done():
	}
	return false
}

// confirmsDeletion reports whether a response of the upstream's API says that a consumer is gone.
func confirmsDeletion(body []byte) bool {
	var result api.SuccessResponse
	if json.Unmarshal(body, &result) != nil {
		return false
	}
	return result.Error == nil || errors.Is(result.Error, api.ErrConsumerNotFound) ||
		errors.Is(result.Error, api.ErrStreamNotFound)
}
