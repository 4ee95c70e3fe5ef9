package conformance

import (
	"context"
	"fmt"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/sdk/host"
)

// Answer simulates a service. It returns the body of the reply to a request from server, or an error.
type Answer func(ctx context.Context, server host.Server, r host.Request) ([]byte, error)

// speaker is a simulated server with its keys, and the service that answers its requests.
type speaker struct {
	server    host.Server
	key, xkey nkeys.KeyPair
	answer    Answer
}

// AnswerWith grants drivers the host.Speaker methods, with new server keys, and routes their requests to answer. It
// panics if the keys cannot be generated.
func (h *Host) AnswerWith(answer Answer) {
	s := &speaker{answer: answer, server: host.Server{Name: "server", Version: "2.15.3", Host: "127.0.0.1"}}
	var err error
	s.key, err = nkeys.CreateServer()
	if err == nil {
		s.server.ID, err = s.key.PublicKey()
	}
	if err == nil {
		s.xkey, err = nkeys.CreateCurveKeys()
	}
	if err == nil {
		s.server.XKey, err = s.xkey.PublicKey()
	}
	if err != nil {
		panic(fmt.Sprintf("keys of a server: %v", err))
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.server = s
}

// granted returns the speaker, or host.ErrNotGranted before AnswerWith.
func (h *Host) granted() (*speaker, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.server == nil {
		return nil, host.ErrNotGranted
	}
	return h.server, nil
}

// Server returns the simulated server's identity.
func (h *Host) Server() (host.Server, error) {
	s, err := h.granted()
	if err != nil {
		return host.Server{}, err
	}
	return s.server, nil
}

// Ask passes the request to the function given to [Host.AnswerWith].
func (h *Host) Ask(ctx context.Context, r host.Request) ([]byte, error) {
	s, err := h.granted()
	if err != nil {
		return nil, err
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	return s.answer(ctx, s.server, r)
}

// Sign signs with the server's key.
func (h *Host) Sign(data []byte) ([]byte, error) {
	s, err := h.granted()
	if err != nil {
		return nil, err
	}
	return s.key.Sign(data)
}

// Seal encrypts with the server's curve key.
func (h *Host) Seal(data []byte, recipient string) ([]byte, error) {
	s, err := h.granted()
	if err != nil {
		return nil, err
	}
	return s.xkey.Seal(data, recipient)
}

// Unseal decrypts with the server's curve key.
func (h *Host) Unseal(data []byte, sender string) ([]byte, error) {
	s, err := h.granted()
	if err != nil {
		return nil, err
	}
	return s.xkey.Open(data, sender)
}
