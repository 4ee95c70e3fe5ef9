package requester

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/transform"
)

// ErrNoResponders is the error of a request that had no receiver.
var ErrNoResponders error = outageError("no responders")

// outageError says that a service is down. It matches [host.ErrNotReady].
type outageError string

func (e outageError) Error() string { return string(e) }

func (outageError) Is(target error) bool { return target == host.ErrNotReady }

// Requester publishes requests in accounts and returns the replies. All requests use one broker service, which is
// created on first use. Set the exported fields before that.
type Requester struct {
	Broker func() *broker.Broker
	// Name is that of the service.
	Name string
	// InboxPrefix begins the reply subjects. The rest is random and cannot be guessed.
	InboxPrefix string
	// FailFast makes an error of a request without a receiver, and of a reply with a status.
	FailFast bool
	// FailOnServiceError makes an error of a reply with the error headers of the NATS services API.
	FailOnServiceError bool
	// Admit, if set, returns the request to send in place of m.
	Admit func(ctx context.Context, m transform.Message) (transform.Message, error)
	// ReachesServices is that of [broker.ServiceOptions].
	ReachesServices func(subject []byte) bool
	// Prepare, if set, is called with the service before its first request.
	Prepare func(*broker.Service)

	mu      sync.Mutex // guards all below
	service *broker.Service
	waiting map[string]chan reply // by reply subject
}

type reply struct {
	body []byte
	err  error
}

// Request publishes a request and waits for the body of the first reply, or until ctx ends.
func (rq *Requester) Request(ctx context.Context, r *host.Request) ([]byte, error) {
	return rq.RequestWithPrefix(ctx, r, rq.InboxPrefix)
}

// RequestWithPrefix is Request with another InboxPrefix.
func (rq *Requester) RequestWithPrefix(ctx context.Context, r *host.Request, inboxPrefix string) ([]byte, error) {
	service, err := rq.ensureService()
	if err != nil {
		return nil, err
	}
	inbox := inboxPrefix + rand.Text()
	replies := rq.expect(inbox)
	defer rq.forget(inbox)
	if err := service.Subscribe(r.Account, inbox, ""); err != nil {
		return nil, driverError(err)
	}
	defer service.Unsubscribe(r.Account, inbox, "") // fails only if the broker is shutting down
	if err := rq.publish(ctx, service, r, inbox); err != nil {
		return nil, driverError(err)
	}
	got := await(ctx, replies)
	return got.body, got.err
}

// Gather publishes a request on each subject, and waits for all first replies or until ctx ends. It returns their
// bodies by subject, without those that are missing or are errors. All replies share one subscription.
func (rq *Requester) Gather(
	ctx context.Context, account string, subjects []string, body []byte,
) (map[string][]byte, error) {
	service, err := rq.ensureService()
	if err != nil {
		return nil, err
	}
	prefix := rq.InboxPrefix + rand.Text() + "."
	if err := service.Subscribe(account, prefix+"*", ""); err != nil {
		return nil, err
	}
	defer service.Unsubscribe(account, prefix+"*", "") // fails only if the broker is shutting down
	replies := make([]<-chan reply, len(subjects))
	for i, subject := range subjects {
		inbox := prefix + strconv.Itoa(i)
		replies[i] = rq.expect(inbox)
		defer rq.forget(inbox)
		request := host.Request{Account: account, Subject: subject, Body: body}
		if err := rq.publish(ctx, service, &request, inbox); err != nil {
			return nil, err
		}
	}
	bodies := make(map[string][]byte)
	for i, subject := range subjects {
		if got := await(ctx, replies[i]); got.err == nil {
			bodies[subject] = got.body
		}
	}
	return bodies, nil
}

// await returns a reply that has arrived, even if ctx has ended. Otherwise it waits for either.
func await(ctx context.Context, replies <-chan reply) reply {
	if len(replies) > 0 {
		return <-replies
	}
	select {
	case got := <-replies:
		return got
	case <-ctx.Done():
		return reply{err: context.Cause(ctx)}
	}
}

func (rq *Requester) publish(ctx context.Context, service *broker.Service, r *host.Request, inbox string) (err error) {
	m := transform.Message{Subject: []byte(r.Subject), Header: headerBlock(r.Header), Payload: r.Body}
	if rq.Admit != nil {
		m, err = rq.Admit(ctx, m)
		if err != nil {
			return err
		}
	}
	if !rq.FailFast {
		return service.Publish(r.Account, string(m.Subject), inbox, m.Header, m.Payload)
	}
	if len(m.Header) > 0 && !header.Valid(m.Header) {
		return errors.New("invalid header")
	}
	if size, limit := len(m.Header)+len(m.Payload), rq.Broker().MaxPayload(); size > limit {
		return fmt.Errorf("%w: a request of %d bytes, max_payload is %d", host.ErrLimit, size, limit)
	}
	batch := []broker.Outgoing{{Subject: m.Subject, Reply: []byte(inbox), Header: m.Header, Body: m.Payload}}
	err = service.Send(r.Account, batch)
	if err == nil && !batch[0].Reached {
		return ErrNoResponders
	}
	return err
}

// ensureService returns the service, and creates it if necessary.
func (rq *Requester) ensureService() (*broker.Service, error) {
	rq.mu.Lock()
	defer rq.mu.Unlock()
	if rq.service == nil {
		service, err := rq.Broker().NewService(broker.ServiceOptions{
			Name: rq.Name, Handle: rq.deliver, ReachesServices: rq.ReachesServices,
		})
		if err != nil {
			return nil, err
		}
		if rq.Prepare != nil {
			rq.Prepare(service)
		}
		rq.service = service
		rq.waiting = make(map[string]chan reply)
	}
	return rq.service, nil
}

// deliver passes a reply to the request that waits for it. Later replies are dropped.
func (rq *Requester) deliver(m *broker.Message) {
	inbox := string(m.Subject)
	rq.mu.Lock()
	replies := rq.waiting[inbox]
	delete(rq.waiting, inbox)
	rq.mu.Unlock()
	if replies == nil {
		return
	}
	switch status, _ := header.Status(m.Header()); {
	case rq.FailOnServiceError && isServiceError(m.Header()):
		replies <- reply{err: serviceError(header.Get(m.Header(), serviceErrorCode))}
	case !rq.FailFast || len(status) == 0:
		replies <- reply{body: slices.Clone(m.Body())}
	case string(status) == "503":
		replies <- reply{err: ErrNoResponders}
	default:
		replies <- reply{err: fmt.Errorf("the reply has the status %.200q", status)}
	}
}

const serviceErrorCode = "Nats-Service-Error-Code"

// serviceError leaves out the service's description, which may quote the request.
func serviceError(code []byte) error {
	text := fmt.Sprintf("the service reports the error %.8q", code)
	switch string(code) {
	case "429", "502", "503", "504":
		return outageError(text)
	}
	return errors.New(text)
}

func isServiceError(block []byte) bool {
	return header.Has(block, "Nats-Service-Error") || header.Has(block, serviceErrorCode)
}

// expect returns the channel of the first reply to an inbox. The caller must call forget.
func (rq *Requester) expect(inbox string) <-chan reply {
	replies := make(chan reply, 1)
	rq.mu.Lock()
	defer rq.mu.Unlock()
	rq.waiting[inbox] = replies
	return replies
}

func (rq *Requester) forget(inbox string) {
	rq.mu.Lock()
	defer rq.mu.Unlock()
	delete(rq.waiting, inbox)
}

// Close closes the service.
func (rq *Requester) Close() {
	rq.mu.Lock()
	defer rq.mu.Unlock()
	if rq.service != nil {
		rq.service.Close()
		rq.service = nil
	}
}

// driverError translates a broker error to the SDK's errors.
func driverError(err error) error {
	if errors.Is(err, broker.ErrNoAccount) {
		return fmt.Errorf("%w: %w", host.ErrNoAccount, err)
	}
	return err
}

// headerBlock encodes fields as a header block, sorted by name. It returns nil if there are none.
func headerBlock(fields map[string]string) []byte {
	if len(fields) == 0 {
		return nil
	}
	w := header.New(nil)
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		w.Add(name, fields[name])
	}
	return w.End()
}
