package declare

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/module"
)

const (
	// requestTimeout bounds one request to the JetStream API.
	requestTimeout = 15 * time.Second
	// inboxPrefix is closed to the clients of an account. One who sees a request could otherwise answer it with a
	// configuration of her choice, which the update would then store.
	inboxPrefix = "$NRG.declare."
)

var (
	errNoJetStream = errors.New("JetStream does not answer")
	errNoAccount   = errors.New("its account cannot be loaded")
)

// client sends requests to the JetStream API of one account, one at a time.
type client struct {
	host    *module.Host
	account string
	// These are set by the first request.
	service *broker.Service
	inbox   string
	replies chan []byte
}

// response has the parts of the API's responses that the module reads.
type response struct {
	Config  document                 `json:"config"`
	Cluster *struct{ Leader string } `json:"cluster"`
	Streams int                      `json:"streams"`
}

func (c *client) info(ctx context.Context, d *declaration) (*response, error) {
	if d.consumer == "" {
		return c.request(ctx, "STREAM.INFO."+d.stream, nil)
	}
	return c.request(ctx, "CONSUMER.INFO."+d.stream+"."+d.consumer, nil)
}

func (c *client) create(ctx context.Context, d *declaration, config document) (*response, error) {
	if d.consumer == "" {
		return c.request(ctx, "STREAM.CREATE."+d.stream, config)
	}
	return c.putConsumer(ctx, d, "create", config)
}

func (c *client) update(ctx context.Context, d *declaration, config document) (*response, error) {
	if d.consumer == "" {
		return c.request(ctx, "STREAM.UPDATE."+d.stream, config)
	}
	return c.putConsumer(ctx, d, "update", config)
}

func (c *client) putConsumer(ctx context.Context, d *declaration, action string, config document) (*response, error) {
	body := document{"stream_name": d.stream, "action": action, "config": config}
	return c.request(ctx, "CONSUMER.CREATE."+d.stream+"."+d.consumer, body)
}

// capturing returns the names of the streams that capture any part of some subjects.
func (c *client) capturing(ctx context.Context, subjects []string) (names []string, _ error) {
	for _, name := range subjects {
		var page struct{ Streams []string }
		reply, err := c.roundTrip(ctx, "STREAM.NAMES", document{"subject": name})
		if err == nil {
			err = decodeResponse(reply, &page)
		}
		if err != nil {
			return nil, err
		}
		names = append(names, page.Streams...)
	}
	return names, nil
}

// request returns an *api.Error if the server has refused. After any other error, the outcome is unknown.
func (c *client) request(ctx context.Context, operation string, body document) (*response, error) {
	reply, err := c.roundTrip(ctx, operation, body)
	if err != nil {
		return nil, err
	}
	r := new(response)
	if err := decodeResponse(reply, r); err != nil {
		return nil, err
	}
	return r, nil
}

// roundTrip sends a request, and returns the body of its response.
func (c *client) roundTrip(ctx context.Context, operation string, body document) ([]byte, error) {
	if err := errors.Join(ctx.Err(), c.open()); err != nil {
		return nil, err
	}
	m := []broker.Outgoing{{Subject: []byte(api.Subject("", operation)), Reply: []byte(c.inbox)}}
	if body != nil {
		m[0].Body, _ = json.Marshal(body) // a document can be encoded
	}
	if err := c.service.Send(c.account, m); err != nil {
		return nil, err
	}
	if !m[0].Reached {
		return nil, errNoJetStream
	}
	timeout, release := c.host.Clock.After(requestTimeout)
	defer release()
	select {
	case reply := <-c.replies:
		return reply, nil
	case <-ctx.Done():
	case <-timeout:
	}
	c.close() // a late reply must not be taken for that of the next request
	return nil, errNoJetStream
}

func decodeResponse(reply []byte, into any) error {
	if len(reply) == 0 { // a status, such as that of a full queue
		return errNoJetStream
	}
	var head api.Response
	if err := cmp.Or(decode(reply, &head), decode(reply, into)); err != nil {
		return fmt.Errorf("invalid response: %w", err)
	}
	if head.Error != nil {
		return head.Error
	}
	return nil
}

func (c *client) open() error {
	if c.service != nil {
		return nil
	}
	if err := load(c.host, c.account); err != nil {
		return err
	}
	replies := make(chan []byte, 1)
	service, err := c.host.Broker().NewService(broker.ServiceOptions{
		Name: "declare", NonBlocking: true,
		Handle: func(m *broker.Message) {
			select {
			case replies <- slices.Clone(m.Body()):
			default:
			}
		},
	})
	if err != nil {
		return err
	}
	inbox := inboxPrefix + rand.Text()
	if err := service.Subscribe(c.account, inbox, ""); err != nil {
		service.Close()
		return err
	}
	c.service = service
	c.inbox = inbox
	c.replies = replies
	return nil
}

func (c *client) close() {
	if c.service != nil {
		c.service.Close()
		c.service = nil
	}
}

// load makes the server define an account of a JWT, a plugin or a template, unless it has.
func load(h *module.Host, account string) error {
	if _, loaded := h.Broker().InspectAccount(account); loaded {
		return nil
	}
	conn, err := h.ForAccount(account)()
	if err != nil {
		return fmt.Errorf("%w: %w", errNoAccount, err)
	}
	return conn.Close()
}

// isRefusal reports whether the same request would fail again until something else has changed.
func isRefusal(err error) bool {
	passing := []error{
		api.ErrClusterNotAvailable, api.ErrClusterNoPeers, api.ErrStreamOffline, api.ErrStreamOfflineReason,
		api.ErrStreamNameExist, api.ErrConsumerAlreadyExists, api.ErrConsumerNameExist, // another server was faster
	}
	refusal, answered := errors.AsType[*api.Error](err)
	if !answered || slices.ContainsFunc(passing, refusal.Is) {
		return false
	}
	return refusal.Status < 500 || refusal.Is(api.ErrStorageResourcesExceeded) ||
		refusal.Is(api.ErrMemoryResourcesExceeded) || refusal.Is(api.ErrStreamInvalidConfig)
}
