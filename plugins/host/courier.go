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

// courier carries the requests of drivers into accounts and the answers back. All
// requests go through one service of the broker, made for the first of them.
type courier struct {
	broker func() *broker.Broker
	load   func(ctx context.Context, account string) error

	mu      sync.Mutex // guards all below
	service *broker.Service
	waiting map[string]chan []byte // by the subject that the answer comes on
}

// answers is the beginning of the subjects that answers come on; what follows it
// nobody can guess.
const answers = "$SYS._INBOX."

// ask publishes a request and waits for the first answer, or for the end of ctx.
func (c *courier) ask(ctx context.Context, r *sdk.Request) ([]byte, error) {
	service, err := c.running()
	if err != nil {
		return nil, err
	}
	if err := c.load(ctx, bound(r.Account)); err != nil {
		return nil, err
	}
	inbox := answers + rand.Text()
	answer := make(chan []byte, 1)
	c.mu.Lock()
	c.waiting[inbox] = answer
	c.mu.Unlock()
	defer c.forget(inbox)
	if err := service.Subscribe(r.Account, inbox, ""); err != nil {
		return nil, refusedBy(err)
	}
	defer service.Unsubscribe(r.Account, inbox, "") // of a broker that ends at worst
	if err := service.Publish(r.Account, r.Subject, inbox, headerBlock(r.Header), r.Body); err != nil {
		return nil, refusedBy(err)
	}
	select {
	case body := <-answer:
		return body, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// running returns the service, made if need be.
func (c *courier) running() (*broker.Service, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.service == nil {
		service, err := c.broker().NewService(broker.ServiceOptions{Name: "authentication", Handle: c.take})
		if err != nil {
			return nil, err
		}
		c.service = service
		c.waiting = make(map[string]chan []byte)
	}
	return c.service, nil
}

// take hands an answer to whoever waits for it. What comes later finds nobody.
func (c *courier) take(m *broker.Message) {
	inbox := string(m.Subject)
	c.mu.Lock()
	answer := c.waiting[inbox]
	delete(c.waiting, inbox)
	c.mu.Unlock()
	if answer != nil {
		answer <- slices.Clone(m.Body())
	}
}

func (c *courier) forget(inbox string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.waiting, inbox)
}

// close ends the service.
func (c *courier) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.service != nil {
		c.service.Close()
		c.service = nil
	}
}

// refusedBy puts an error of the broker in the terms of drivers.
func refusedBy(err error) error {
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
