package plugintest

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// Services describes the host services that a driver is granted in its tests. An authenticator names buckets and
// subjects as "ACCOUNT/name".
type Services struct {
	// KV has the keys and values of each granted bucket.
	KV map[string]map[string]string `json:"kv"`
	// Counters grants counters. They start at 0 in each case, and never expire. An authenticator's are always at 0.
	Counters bool `json:"counters"`
	// Ask has the reply for each granted subject.
	Ask map[string]string `json:"ask"`
	// Publish has the patterns of the subjects on which a transform may publish.
	Publish []string `json:"publish"`
}

// servedDriver is a driver whose host has the services.
type servedDriver struct {
	transform.Driver
	services *Services // may be nil
}

// Describe adds what the broker adds for a transform with grants.
func (d servedDriver) Describe() transform.Description {
	description := d.Driver.Describe()
	if d.services == nil {
		return description
	}
	description.Reads |= transform.Account
	if d.services.Counters && description.Dependence == transform.OnMessage {
		description.State = transform.Stateful
	}
	return description
}

func (d servedDriver) Open(ctx context.Context, settings *option.Settings, h host.Host) (transform.Transformer, error) {
	services := cmp.Or(d.services, new(Services))
	served := &servedHost{Host: h, services: services, counts: make(map[string]int64)}
	opened, err := d.Driver.Open(ctx, settings, served)
	if err != nil || opened == nil {
		return nil, err
	}
	return servedTransformer{opened, services.Publish}, nil
}

// servedTransformer is a transformer that fails if it publishes without the grant.
type servedTransformer struct {
	transform.Transformer
	granted []string
}

func (t servedTransformer) Transform(ctx context.Context, batch *transform.Batch, answer *transform.Answer) error {
	err := t.Transformer.Transform(ctx, batch, answer)
	for _, p := range answer.Publications() {
		name := string(p.Subject)
		if !slices.ContainsFunc(t.granted, func(pattern string) bool { return matches(pattern, name) }) {
			return cmp.Or(err, notGranted("publish", fmt.Sprintf("[%q]", name)))
		}
	}
	return err
}

// matches reports whether a subject is valid for a publisher, and matches a pattern.
func matches(pattern, name string) bool {
	wanted, tokens := strings.Split(pattern, "."), strings.Split(name, ".")
	isInvalid := func(token string) bool {
		return token == "" || token == "*" || token == ">" || strings.ContainsAny(token, " \t\r\n")
	}
	if slices.ContainsFunc(tokens, isInvalid) {
		return false
	}
	if last := len(wanted) - 1; wanted[last] == ">" && len(tokens) > last {
		wanted = wanted[:last]
		tokens = tokens[:last]
	}
	return slices.EqualFunc(wanted, tokens, func(want, token string) bool { return want == "*" || want == token })
}

// servedAuthDriver is an authenticator driver whose host has the services.
type servedAuthDriver struct {
	auth.Driver
	services *Services
}

func (d servedAuthDriver) Open(
	ctx context.Context, settings *option.Settings, h host.Host,
) (auth.Authenticator, error) {
	return d.Driver.Open(ctx, settings, servedAuthHost{&servedHost{Host: h, services: d.services}})
}

type servedAuthHost struct{ *servedHost }

// Increment finds every counter at 0, because the suite repeats each attempt and expects the same verdict.
func (h servedAuthHost) Increment(_ context.Context, _ string, delta int64, _ time.Duration) (int64, error) {
	if !h.services.Counters {
		return 0, notGranted("counters", "true")
	}
	return delta, nil
}

func (h servedAuthHost) Ask(ctx context.Context, r host.Request) ([]byte, error) {
	if r.Account != "" {
		r.Subject = r.Account + "/" + r.Subject
	}
	return h.servedHost.Ask(ctx, r)
}

// servedHost implements host.Services and Ask with the values of a test file.
type servedHost struct {
	host.Host
	services *Services

	mu     sync.Mutex // guards counts
	counts map[string]int64
}

func (h *servedHost) Lookup(_ context.Context, bucket, key string) ([]byte, bool, error) {
	values, granted := h.services.KV[bucket]
	if !granted {
		return nil, false, notGranted("kv", fmt.Sprintf(`{%q: {}}`, bucket))
	}
	value, found := values[key]
	return []byte(value), found, nil
}

func (h *servedHost) Increment(_ context.Context, key string, delta int64, _ time.Duration) (int64, error) {
	if !h.services.Counters {
		return 0, notGranted("counters", "true")
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.counts[key] += delta
	return h.counts[key], nil
}

func (h *servedHost) Ask(_ context.Context, r host.Request) ([]byte, error) {
	reply, granted := h.services.Ask[r.Subject]
	if !granted {
		return nil, notGranted("ask", fmt.Sprintf(`{%q: "REPLY"}`, r.Subject))
	}
	return []byte(reply), nil
}

// notGranted returns the error for a service that the cases lack. value is the JSON that would give it.
func notGranted(grant, value string) error {
	return fmt.Errorf(`%w: add "services": {%q: %s} to the cases; in a server, it needs the grant %[2]s`,
		host.ErrNotGranted, grant, value)
}
