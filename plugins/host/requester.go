package host

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/header"
	sdk "github.com/trellismq/trellis/sdk/host"
)

// requester publishes drivers' requests in accounts and returns the replies. All requests use one broker service, which
// is created on first use.
type requester struct {
	broker func() *broker.Broker
	load   func(ctx context.Context, account string) error

	mu      sync.Mutex // guards all below
	service *broker.Service
	waiting map[string]chan []byte // by reply subject
}

// inboxPrefix is the prefix of reply subjects. The rest is random and cannot be guessed.
const inboxPrefix = "$SYS._INBOX."

// request publishes a request and waits for the first reply, or until ctx ends.
func (rq *requester) request(ctx context.Context, r *sdk.Request) ([]byte, error) {
	service, err := rq.ensureService()
	if err != nil {
		return nil, err
	}
	if err := rq.load(ctx, accountOrDefault(r.Account)); err != nil {
		return nil, err
	}
	inbox := inboxPrefix + rand.Text()
	reply := make(chan []byte, 1)
	rq.mu.Lock()
	rq.waiting[inbox] = reply
	rq.mu.Unlock()
	defer rq.forget(inbox)
	if err := service.Subscribe(r.Account, inbox, ""); err != nil {
		return nil, driverError(err)
	}
	defer service.Unsubscribe(r.Account, inbox, "") // fails only if the broker is shutting down
	if err := service.Publish(r.Account, r.Subject, inbox, headerBlock(r.Header), r.Body); err != nil {
		return nil, driverError(err)
	}
	select {
	case body := <-reply:
		return body, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// ensureService returns the service, and creates it if necessary.
func (rq *requester) ensureService() (*broker.Service, error) {
	rq.mu.Lock()
	defer rq.mu.Unlock()
	if rq.service == nil {
		service, err := rq.broker().NewService(broker.ServiceOptions{Name: "authentication", Handle: rq.deliver})
		if err != nil {
			return nil, err
		}
		rq.service = service
		rq.waiting = make(map[string]chan []byte)
	}
	return rq.service, nil
}

// deliver passes a reply to the request that waits for it. Later replies are dropped.
func (rq *requester) deliver(m *broker.Message) {
	inbox := string(m.Subject)
	rq.mu.Lock()
	reply := rq.waiting[inbox]
	delete(rq.waiting, inbox)
	rq.mu.Unlock()
	if reply != nil {
		reply <- slices.Clone(m.Body())
	}
}

func (rq *requester) forget(inbox string) {
	rq.mu.Lock()
	defer rq.mu.Unlock()
	delete(rq.waiting, inbox)
}

// close closes the service.
func (rq *requester) close() {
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
		return fmt.Errorf("%w: %w", sdk.ErrNoAccount, err)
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
