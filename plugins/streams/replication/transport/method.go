package transport

import (
	"bytes"
	"context"
	"encoding/gob"
	"encoding/json"
)

// Codec encodes the requests and responses of a [Method]. It is part of the protocol between servers.
type Codec struct {
	marshal   func(any) ([]byte, error)
	unmarshal func([]byte, any) error
}

// The codecs.
var (
	JSON = Codec{json.Marshal, json.Unmarshal}
	Gob  = Codec{marshalGob, unmarshalGob}
)

func marshalGob(value any) ([]byte, error) {
	var encoded bytes.Buffer
	err := gob.NewEncoder(&encoded).Encode(value)
	return encoded.Bytes(), err
}

func unmarshalGob(data []byte, value any) error {
	return gob.NewDecoder(bytes.NewReader(data)).Decode(value)
}

// Method is a typed call that every server handles with the same function.
type Method[Request, Response any] struct {
	transport *Transport
	name      string
	codec     Codec
	handle    func(context.Context, Request) (Response, error)
}

// NewMethod returns a method, which other servers can call after Serve.
func NewMethod[Request, Response any](
	t *Transport, name string, codec Codec, handle func(context.Context, Request) (Response, error),
) *Method[Request, Response] {
	return &Method[Request, Response]{t, name, codec, handle}
}

// Serve begins to answer the calls of other servers.
func (m *Method[Request, Response]) Serve() {
	m.transport.Handle(m.name, func(ctx context.Context, _ string, data []byte) ([]byte, error) {
		var request Request
		if err := m.codec.unmarshal(data, &request); err != nil {
			return nil, err
		}
		response, err := m.handle(ctx, request)
		if err != nil {
			return nil, err
		}
		return m.codec.marshal(response)
	})
}

// Stop refuses further calls of other servers.
func (m *Method[Request, Response]) Stop() { m.transport.Handle(m.name, nil) }

// Call runs the method on a server. On this one, nothing is encoded.
func (m *Method[Request, Response]) Call(ctx context.Context, server string, request Request) (Response, error) {
	if server == m.transport.name {
		return m.handle(ctx, request)
	}
	var response Response
	data, err := m.codec.marshal(request)
	if err != nil {
		return response, err
	}
	data, err = m.transport.Call(ctx, server, m.name, data)
	if err != nil {
		return response, err
	}
	err = m.codec.unmarshal(data, &response)
	return response, err
}
