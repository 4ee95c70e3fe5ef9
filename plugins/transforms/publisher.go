package transforms

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/delivery/drops"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/base/redact"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/plugins/host/hostservice"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// sendPortion is the number of publications that are prepared and sent together.
	sendPortion = 256
	// complaintInterval is the least time between two equal log lines about the publications of an account.
	complaintInterval = 10 * time.Second
	// maxComplaints bounds the lines whose time is remembered.
	maxComplaints = 1024
)

// publisher sends the publications of all transforms.
type publisher struct {
	broker  func() *broker.Broker
	log     *slog.Logger
	queues  sendQueues
	retries retries
	// tenantOf returns the tenant of an installed transform, or "" for the operator, and reports whether there is one.
	tenantOf func(name string) (tenant string, found bool)
	mqtt     atomic.Pointer[mqttStore] // nil while MQTT is off

	mu         sync.Mutex // guards complaints
	complaints map[complaint]time.Time
}

// mqttStore stores messages for MQTT subscribers; see [Transforms.SetMQTTStore].
type mqttStore = func(account string, messages []transform.Publication) error

type complaint struct{ account, text string }

func newPublisher(b func() *broker.Broker, log *slog.Logger) *publisher {
	p := &publisher{broker: b, log: log}
	p.queues.drain = p.drain
	return p
}

// SetMQTTStore sets the function that stores the publications which have a QoS or are retained, and gives them the
// headers with which they are then sent. It leaves the others as they are. Internal use.
func (t *Transforms) SetMQTTStore(store func(account string, messages []transform.Publication) error) {
	t.publisher.mqtt.Store(&store)
}

// Flush waits until the messages that transforms have published so far are sent, or ctx ends. Internal use.
func (t *Transforms) Flush(ctx context.Context) {
	t.publisher.queues.flush(ctx, func(queueKey) bool { return true })
}

// FlushAccount is Flush for the messages in one account, and reports whether they are sent. Internal use.
func (t *Transforms) FlushAccount(ctx context.Context, account string) bool {
	return t.publisher.queues.flush(ctx, func(key queueKey) bool { return key.account == account })
}

// drain sends the publications of a queue in order, until there are none.
func (p *publisher) drain(key queueKey, next func() queued) {
	service, closed := p.broker().NewService(broker.ServiceOptions{
		Name: "publications", Handle: func(*broker.Message) {},
		ReachesServices: func(name []byte) bool { return !reserved.NoDelegation.Covers(name) }, // after an import
	})
	if closed == nil {
		defer service.Close()
		contract.ServiceOf(service).SendForOthers()
		contract.ServiceOf(service).WaitLikeClient()
	}
	for q := next(); len(q.messages) > 0; q = next() {
		if q.lost > 0 {
			p.lose(key.account, q.lost, "too many are waiting", nil)
		}
		if closed != nil {
			p.lose(key.account, len(q.messages), "the server has stopped", closed)
			continue
		}
		for portion := range slices.Chunk(q.messages, sendPortion) {
			p.send(service, key, portion)
		}
	}
}

func (p *publisher) send(service *broker.Service, key queueKey, messages []transform.Publication) {
	if !key.prepared {
		later := p.laterTransforms(key.account)
		messages = later.apply(p.applyMappings(key.account, messages))
		later.release()
	}
	if slices.ContainsFunc(messages, func(m transform.Publication) bool { return m.QoS > 0 || m.Retain }) {
		p.storeForMQTT(key.account, messages)
	}
	batch := make([]broker.Outgoing, len(messages))
	for i, m := range messages {
		batch[i] = broker.Outgoing{Subject: m.Subject, Header: m.Header, Body: m.Payload}
	}
	err := contract.ServiceOf(service).SendAndWait(nil, new(pipeline.WaitPolicy), key.account, batch)
	if err != nil {
		p.lose(key.account, len(batch), "the account cannot be reached", err)
	}
}

// applyMappings renames or removes messages in place, as the account's mappings do with those of a client.
func (p *publisher) applyMappings(account string, messages []transform.Publication) []transform.Publication {
	core, kept := contract.Of(p.broker()), messages[:0]
	for _, m := range messages {
		var err error
		m.Subject, err = core.MapSubject(account, m.Subject)
		switch {
		case err != nil:
			p.lose(account, 1, "it would miss a mask", err)
		case m.Subject == nil: // the mapping drops a share of its messages
		case hostservice.IsReservedDestination(m.Subject), core.IsClosedSubject(account, m.Subject),
			header.HasPrefix(m.Subject, mqttcopy.Certificates):
			p.lose(account, 1, "the subject, or the one that it is mapped to, is reserved", nil)
		default:
			kept = append(kept, m)
		}
	}
	return kept
}

var errNoMQTT = errors.New("MQTT is not enabled on this server")

func (p *publisher) storeForMQTT(account string, messages []transform.Publication) {
	err := errNoMQTT
	if store := p.mqtt.Load(); store != nil {
		err = (*store)(account, messages)
	}
	if err != nil {
		p.complain(account, "Messages of transforms are sent with QoS 0, and not retained", "error", err)
	}
}

// lose counts and logs publications that are not sent. err may be nil.
func (p *publisher) lose(account string, count int, why string, err error) {
	contract.Of(p.broker()).Drops().Count(drops.PublishFailed, int64(count))
	details := []any{"count", count}
	if err != nil {
		details = append(details, "error", redact.Rejection(err))
	}
	p.complain(account, "Messages of transforms were not sent: "+why, details...)
}

// complain logs an error, unless it has been logged for the account a short time ago.
func (p *publisher) complain(account, text string, details ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if last, found := p.complaints[complaint{account, text}]; found && time.Since(last) < complaintInterval {
		return
	}
	if p.complaints == nil || len(p.complaints) == maxComplaints {
		p.complaints = make(map[complaint]time.Time)
	}
	p.complaints[complaint{account, text}] = time.Now()
	p.log.With("account", account).Error(text, details...)
}
