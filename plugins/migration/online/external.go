package online

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// This file finds out about upstreams behind an API prefix. An import may offer no more of that API than the request
// that creates a consumer.

const (
	// A request is sent echoAttempts times, because subscriptions take a while to spread in a cluster.
	echoAttempts = 3
	echoTime     = 200 * time.Millisecond
)

// external is what is known about an external upstream.
type external struct {
	owner   *account // nil if it is in none of the given accounts
	retains bool     // it is known to be a work queue or an interest stream
	doubt   error    // why the owner cannot be told
}

// prefix returns the API prefix of the upstream, or "" if that is the follower's own API.
func (l *link) prefix() string {
	if l.origin.External == nil {
		return ""
	}
	prefix := l.origin.External.APIPrefix
	if own := prefixed(prefix, ""); own == apiPrefix || own == "$JS."+l.follower.account.domains[0]+".API." {
		return ""
	}
	return prefix
}

// locateExternal connects a link to its upstream, if one of the given accounts has that.
func (t *topology) locateExternal(ctx context.Context, l *link) error {
	a := l.follower.account
	key := l.follower.name + " " + l.key()
	a.mu.Lock()
	found, known := a.externals[key]
	a.mu.Unlock()
	if !known {
		var candidates []*account
		for _, other := range a.migration.accounts {
			if c, _ := t.find(other, l.origin.Name); c != nil && other != a {
				candidates = append(candidates, other)
			}
		}
		var err error
		found, err = l.inquire(ctx, candidates)
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		a.mu.Lock()
		put(&a.externals, key, found)
		a.mu.Unlock()
	}
	l.external = found
	if found.owner != nil {
		t.connect(l, found.owner)
	}
	return nil
}

// inquire asks about the upstream, which some accounts may have.
func (l *link) inquire(ctx context.Context, candidates []*account) (found external, err error) {
	from, name := l.follower.account.from, l.origin.Name
	s, err := from.describe(name, func(endpoint string, into api.Answer) error {
		return from.callVia(ctx, l.prefix(), endpoint, nil, into)
	})
	if errors.Is(err, errDisconnected) || errors.Is(err, errLeaderless) {
		return found, err
	}
	if err != nil {
		if len(candidates) > 0 {
			found.owner, found.doubt = l.trace(ctx, candidates)
		}
		found.retains = found.owner == nil && l.hasDurableConsumer(ctx)
		return found, nil
	}
	found.retains = s.config.Retention != api.LimitsRetention
	for _, a := range candidates {
		own, err := a.from.info(ctx, name)
		if err != nil {
			return found, err
		}
		if own.Created.Equal(s.Created) {
			found.owner = a
		}
	}
	return found, nil
}

// hasDurableConsumer reports whether the upstream is seen to keep its messages for the link.
func (l *link) hasDurableConsumer(ctx context.Context) bool {
	var page listPage
	err := l.follower.account.from.callVia(ctx, l.prefix(), "CONSUMER.LIST."+l.origin.Name, nil, &page)
	return err == nil && slices.ContainsFunc(page.Consumers, func(i *consumerInfo) bool {
		_ = decodeStrictly(i.Raw, &i.config) // unknown settings do not matter here
		return i.config.Sourcing && i.config.Durable != ""
	})
}

// createEndpoint returns the endpoint at which the link creates a consumer. An export may allow only its filter.
func (l *link) createEndpoint(consumer string) string {
	endpoint := "CONSUMER.CREATE." + l.origin.Name
	if filters := l.filters(); len(filters) == 1 && filters[0] != ">" {
		return endpoint + "." + consumer + "." + filters[0]
	}
	return endpoint
}

// trace sends an invalid request to the upstream's API, and returns the account in which it arrives, or nil.
func (l *link) trace(ctx context.Context, candidates []*account) (owner *account, doubt error) {
	from, endpoint := l.follower.account.from, l.createEndpoint("trellis-migrate")
	token := from.conn.NewInbox()
	arrivals := make(chan *account, echoAttempts*len(candidates))
	for _, a := range candidates {
		sub, err := a.from.conn.Subscribe(apiPrefix+endpoint, func(m *nats.Msg) {
			if string(m.Data) == token {
				select {
				case arrivals <- a:
				default:
				}
			}
		})
		if err != nil {
			return nil, err
		}
		defer func() { _ = sub.Unsubscribe() }() // fails only if the connection is closed
		doubt = cmp.Or(doubt, a.from.conn.Flush())
		if err := a.from.conn.LastError(); err != nil && strings.Contains(err.Error(), sub.Subject) {
			doubt = err
		}
	}
	for range echoAttempts {
		_, err := from.request(ctx, &nats.Msg{Subject: prefixed(l.prefix(), endpoint), Data: []byte(token)}, gatherTime)
		select {
		case owner := <-arrivals:
			return owner, nil
		case <-time.After(echoTime):
			doubt = cmp.Or(doubt, err)
		}
	}
	return nil, doubt
}

// externalTail returns the sequence of the upstream's last message for the link, or 0. It creates a consumer that
// delivers nothing, because it has no subscriber, and that soon ends by itself.
func (l *link) externalTail(ctx context.Context) (uint64, error) {
	from := l.follower.account.from
	inbox := from.conn.NewInbox()
	config := api.ConsumerConfig{
		Description: "trellis migrate", Direct: true, DeliverSubject: inbox, AckPolicy: api.AckNone,
		DeliverPolicy: api.DeliverLast, FilterSubjects: l.filters(),
		InactiveThreshold: readerLinger, MemoryStorage: true,
	}
	name := strings.TrimPrefix(inbox, nats.InboxPrefix)
	if len(config.FilterSubjects) == 1 {
		config.FilterSubject, config.FilterSubjects = config.FilterSubjects[0], nil
	}
	endpoint := l.createEndpoint(name)
	if strings.Contains(endpoint, name) {
		config.Name = name
	}
	var response struct {
		api.Response
		consumerInfo
	}
	body := map[string]any{"stream_name": l.origin.Name, "config": &config}
	if err := from.callVia(ctx, l.prefix(), endpoint, body, &response); err != nil || response.NumPending == 0 {
		return 0, err
	}
	return response.Delivered.Stream + 1, nil
}
