package process

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/base/password"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
)

// maxVerifyWait is how long a verification waits for others. Its login has usually timed out by then.
const maxVerifyWait = 5 * time.Second

// authHost is the host of an authenticator in a plugin. The plugin's look-ups arrive apart from its attempts, and name
// their call. They are made with its context, through which the broker learns what a login has read.
type authHost struct {
	host.Host

	mu       sync.Mutex // guards all below
	calls    map[uint64]context.Context
	lastCall uint64
}

func newAuthHost(h host.Host) *authHost {
	return &authHost{Host: h, calls: make(map[uint64]context.Context)}
}

// begin admits the look-ups of a call until end, and returns its number.
func (h *authHost) begin(ctx context.Context) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastCall++
	h.calls[h.lastCall] = ctx
	return h.lastCall
}

func (h *authHost) end(call uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.calls, call)
}

func (h *authHost) lookup(m *pluginpb.Lookup) (*pluginpb.Answer, error) {
	h.mu.Lock()
	ctx := h.calls[m.GetCall()]
	h.mu.Unlock()
	if ctx == nil {
		return nil, fmt.Errorf("%w: the look-up names no attempt in progress", host.ErrNotGranted)
	}
	value, found, err := host.ServicesOf(h.Host).Lookup(ctx, string(m.GetBucket()), string(m.GetKey()))
	return &pluginpb.Answer{Data: value, Found: found}, err
}

func (s *session) verifyPassword(m *pluginpb.VerifyPassword) (*pluginpb.Answer, error) {
	if _, ok := s.host.(*authHost); !ok {
		return nil, fmt.Errorf("%w: only an authenticator can verify passwords", host.ErrNotGranted)
	}
	ctx, cancel := context.WithTimeout(s.stream.Context(), maxVerifyWait)
	defer cancel()
	matches, err := password.VerifyContext(ctx, string(m.GetHash()), string(m.GetPassword()))
	return &pluginpb.Answer{Found: matches}, err
}
