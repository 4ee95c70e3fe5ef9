package userconn

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

const (
	// maxResponses is how many responses to one request may wait to be read.
	maxResponses = 256
	// refusalDelay bounds the time that nats.go takes to report an error that it has received.
	refusalDelay = 2 * time.Second
)

// Errors of requests.
var (
	ErrNoResponders = errors.New("no responders")
	ErrTimeout      = errors.New("no response in time")
)

func (c *Conn) dispatchReply(m *nats.Msg) {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case c.waiting[m.Subject] <- m:
	default: // late, or unasked for
	}
}

// expect returns a new reply subject and the channel of its responses. The caller must call forget.
func (c *Conn) expect(capacity int) (reply string, responses <-chan *nats.Msg) {
	queue := make(chan *nats.Msg, capacity)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastRequest++
	reply = c.inbox + strconv.FormatUint(c.lastRequest, 36)
	c.waiting[reply] = queue
	return reply, queue
}

func (c *Conn) forget(reply string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.waiting, reply)
}

// Request sends a request and returns its first response.
func (c *Conn) Request(ctx context.Context, request *nats.Msg) (response *nats.Msg, err error) {
	err = c.exchange(ctx, request, 1, func(m *nats.Msg) bool {
		response = m
		return false
	})
	return response, err
}

// Gather sends a request, and passes each response to more until that returns false or ctx ends.
func (c *Conn) Gather(ctx context.Context, subject string, more func(*nats.Msg) bool) error {
	return c.exchange(ctx, &nats.Msg{Subject: subject}, maxResponses, more)
}

func (c *Conn) exchange(ctx context.Context, request *nats.Msg, capacity int, more func(*nats.Msg) bool) error {
	reply, responses := c.expect(capacity)
	defer c.forget(reply)
	addressed := &nats.Msg{Subject: request.Subject, Reply: reply, Header: request.Header, Data: request.Data}
	return c.await(ctx, addressed, responses, more)
}

// await publishes a message, and passes each response to more until that returns false or ctx ends.
func (c *Conn) await(
	ctx context.Context, request *nats.Msg, responses <-chan *nats.Msg, more func(*nats.Msg) bool,
) error {
	if err := context.Cause(c.replies); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, ErrTimeout)
	defer cancel()
	ctx, stop := c.watch(ctx, publishTo(request.Subject))
	defer stop()
	c.sending.RLock()
	err := c.nc.PublishMsg(request)
	c.sending.RUnlock()
	for err == nil {
		select {
		case m := <-responses:
			if len(m.Data) == 0 && m.Header.Get("Status") == "503" {
				return fmt.Errorf("%w on %s", ErrNoResponders, request.Subject)
			}
			if !more(m) {
				return nil
			}
		case <-ctx.Done():
			err = context.Cause(ctx)
		case <-c.replies.Done():
			err = context.Cause(c.replies)
		}
	}
	return err
}

// Call sends a request with a JSON body, or with none if request is nil, and decodes the response.
func (c *Conn) Call(ctx context.Context, subject string, request, response any) error {
	m := &nats.Msg{Subject: subject}
	if request != nil {
		var err error
		m.Data, err = json.Marshal(request)
		if err != nil {
			return fmt.Errorf("encoding the request on %s: %w", subject, err)
		}
	}
	reply, err := c.Request(ctx, m)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(reply.Data, response); err != nil {
		return fmt.Errorf("the response on %s is invalid: %w", subject, err)
	}
	return nil
}

// JetStream calls an operation of the JetStream API, such as "STREAM.INFO.ORDERS". Its failure is an [*api.Error].
func (c *Conn) JetStream(ctx context.Context, operation string, request any, response api.Answer) error {
	if err := c.CheckView(operation); err != nil {
		return err
	}
	err := c.Call(ctx, c.APISubject(operation), request, response)
	switch {
	case errors.Is(err, ErrNoResponders):
		return fmt.Errorf("JetStream is not available: %w", err)
	case err == nil && response.Head().Error != nil:
		return response.Head().Error
	}
	return err
}

// Publish sends a message, and returns once the server has accepted or refused it.
func (c *Conn) Publish(ctx context.Context, m *nats.Msg) error {
	c.sending.Lock()
	defer c.sending.Unlock()
	if err := c.nc.FlushTimeout(timeout); err != nil {
		return err
	}
	ctx, stop := c.watch(ctx, publishTo(m.Subject))
	defer stop()
	earlier := c.nc.LastError()
	if err := c.nc.PublishMsg(m); err != nil {
		return err
	}
	if err := c.nc.FlushTimeout(timeout); err != nil {
		return err
	}
	if c.nc.LastError() != earlier && !wait.Sleep(ctx, refusalDelay) {
		return context.Cause(ctx)
	}
	return nil
}
