package jsclient

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// Operation is the part of a request's subject between the API prefix and the name of the stream.
type Operation string

// The operations in use.
const (
	AccountInfo    Operation = "INFO"
	StreamCreate   Operation = "STREAM.CREATE"
	StreamUpdate   Operation = "STREAM.UPDATE"
	StreamDelete   Operation = "STREAM.DELETE"
	StreamInfo     Operation = "STREAM.INFO"
	StreamNames    Operation = "STREAM.NAMES"
	StreamPurge    Operation = "STREAM.PURGE"
	MessageGet     Operation = "STREAM.MSG.GET"
	MessageDelete  Operation = "STREAM.MSG.DELETE"
	DirectGet      Operation = "DIRECT.GET"
	ConsumerCreate Operation = "CONSUMER.CREATE"
	ConsumerDelete Operation = "CONSUMER.DELETE"
	ConsumerInfo   Operation = "CONSUMER.INFO"
)

// Transport sends a request and waits for the body of its response. Timeouts, retries and cancellation belong to it.
type Transport func(op Operation, subject string, body []byte) ([]byte, error)

// Client makes blocking requests. It is safe for concurrent use if its transport is.
type Client struct {
	Domain    string // "" for the JetStream of the connected server
	Transport Transport
}

// Subject returns the subject of a request. target is "", a stream, or a stream and a consumer with a dot between them.
func (c Client) Subject(op Operation, target string) string {
	if target == "" {
		return api.Subject(c.Domain, string(op))
	}
	return api.Subject(c.Domain, string(op)+"."+target)
}

// Call makes a request, and returns the error in its response. request and response may be nil.
func (c Client) Call(op Operation, target string, request any, response api.Answer) (err error) {
	var body []byte
	if request != nil {
		body, err = json.Marshal(request)
		if err != nil {
			return err
		}
	}
	body, err = c.Transport(op, c.Subject(op, target), body)
	if err != nil {
		return err
	}
	if response == nil {
		response = new(api.Response)
	}
	return api.DecodeResponse(body, response)
}

// StreamInfo returns the configuration and the state of a stream.
func (c Client) StreamInfo(stream string) (*api.StreamInfo, error) {
	return c.callForStream(StreamInfo, stream, nil)
}

// CreateStream creates a stream, unless one with the same configuration exists.
func (c Client) CreateStream(config *api.StreamConfig) (*api.StreamInfo, error) {
	return c.callForStream(StreamCreate, config.Name, config)
}

func (c Client) callForStream(op Operation, stream string, request any) (*api.StreamInfo, error) {
	var response api.StreamResponse
	if err := c.Call(op, stream, request, &response); err != nil {
		return nil, err
	}
	if response.StreamInfo == nil {
		return nil, fmt.Errorf("%w: it has no stream", api.ErrMalformedResponse)
	}
	return response.StreamInfo, nil
}

// Message asks the leader of a stream for a message. It returns nil if there is none.
func (c Client) Message(stream string, query api.MsgGetRequest) (*api.StoredMsg, error) {
	var response api.MsgGetResponse
	err := c.Call(MessageGet, stream, query, &response)
	if errors.Is(err, api.ErrNoMessageFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return response.Message, nil
}

// Walk calls visit for the messages from a sequence on that match a filter, until it returns false. It passes over
// lost messages, and fails at unavailable ones.
func (c Client) Walk(stream, filter string, from uint64, visit func(*api.StoredMsg) bool) error {
	for {
		m, err := c.Message(stream, api.MsgGetRequest{Seq: max(from, 1), NextFor: filter})
		if _, last := LostRange(err); last >= max(from, 1) {
			from = last + 1
			continue
		}
		if m == nil || m.Seq < from || !visit(m) {
			return err
		}
		from = m.Seq + 1
	}
}

// DeleteMessage deletes a message, unless it is gone. It does not overwrite it.
func (c Client) DeleteMessage(stream string, seq uint64) error {
	return IgnoreMissing(c.Call(MessageDelete, stream, api.MsgDeleteRequest{Seq: seq, NoErase: true}, nil))
}

// Purge deletes the messages that match a filter.
func (c Client) Purge(stream, filter string) error {
	return c.Call(StreamPurge, stream, api.PurgeRequest{Subject: filter}, nil)
}

// CreateConsumer creates or updates a consumer. The server names one that has no name.
func (c Client) CreateConsumer(stream string, config *api.ConsumerConfig) (*api.ConsumerInfo, error) {
	target := stream
	if name := cmp.Or(config.Durable, config.Name); name != "" {
		target += "." + name
	}
	return c.callForConsumer(ConsumerCreate, target, api.ConsumerCreateRequest{Stream: stream, Config: *config})
}

// ConsumerInfo returns the configuration and the state of a consumer, or nil if there is no such consumer.
func (c Client) ConsumerInfo(stream, name string) (*api.ConsumerInfo, error) {
	info, err := c.callForConsumer(ConsumerInfo, stream+"."+name, nil)
	if errors.Is(err, api.ErrConsumerNotFound) {
		return nil, nil
	}
	return info, err
}

// EnsureConsumer returns the state of a durable consumer, and creates it if it is missing.
func (c Client) EnsureConsumer(stream string, config *api.ConsumerConfig) (*api.ConsumerInfo, error) {
	if info, err := c.ConsumerInfo(stream, config.Durable); info != nil || err != nil {
		return info, err
	}
	return c.CreateConsumer(stream, config)
}

func (c Client) callForConsumer(op Operation, target string, request any) (*api.ConsumerInfo, error) {
	var response api.ConsumerResponse
	if err := c.Call(op, target, request, &response); err != nil {
		return nil, err
	}
	if response.ConsumerInfo == nil || response.Config == nil {
		return nil, fmt.Errorf("%w: it has no consumer", api.ErrMalformedResponse)
	}
	return response.ConsumerInfo, nil
}

// DeleteConsumer deletes a consumer, unless it is gone.
func (c Client) DeleteConsumer(stream, name string) error {
	if err := c.Call(ConsumerDelete, stream+"."+name, nil, nil); !errors.Is(err, api.ErrConsumerNotFound) {
		return err
	}
	return nil
}
