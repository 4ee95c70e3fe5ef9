package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/internal/wire"
	"github.com/trellismq/trellis/plugins/streaming/limits"
)

const (
	// partitionWait is how long a server collects objections to its channels.
	partitionWait = time.Second
	// partitionInterval is the time between checks, which find the servers that a network split has hidden.
	partitionInterval = 5 * time.Second
)

// serves reports whether this server handles a channel.
func (o *Options) serves(name string) bool {
	if !o.Partitioning {
		return true
	}
	for pattern := range o.Limits.PerChannel {
		if limits.Covers(pattern, name) {
			return true
		}
	}
	return false
}

// servedPatterns returns the patterns of the channels that this server handles, without those that another one covers.
func (o *Options) servedPatterns() []string {
	if !o.Partitioning {
		return []string{">"}
	}
	all := o.Limits.Patterns()
	return slices.DeleteFunc(slices.Clone(all), func(pattern string) bool {
		return slices.ContainsFunc(all, func(other string) bool { return other != pattern && limits.Covers(other, pattern) })
	})
}

// validatePartition rejects patterns that cannot be subscribed to, or that would receive a publish twice.
func (o *Options) validatePartition() error {
	patterns := o.servedPatterns()
	for i, pattern := range patterns {
		if len(pattern) > limits.MaxName || limits.ContainsSpace(pattern) {
			return fmt.Errorf("stan: partitioned channel %q is too long or contains white space", pattern)
		}
		for _, other := range patterns[:i] {
			if limits.Overlap(pattern, other) {
				return fmt.Errorf("stan: partitioned channels %q and %q overlap; add a pattern that covers both",
					other, pattern)
			}
		}
	}
	return nil
}

// partition compares a server's channels with those of the other servers of its cluster ID.
type partition struct {
	*Server
	conn     *natsconn.Requester
	patterns []string
}

func (s *Server) startPartitioning(ctx context.Context) (err error) {
	p := &partition{Server: s, patterns: s.options.servedPatterns()}
	p.conn, err = natsconn.NewRequester(s.options.network(p.subject()), s.options.connName("pc"), p.answer)
	if err != nil {
		return err
	}
	s.onShutdown(func(context.Context) error {
		p.conn.Close()
		return nil
	})
	if err := subscribeAll(p.conn, p.subject()); err != nil {
		return err
	}
	if err := p.check(ctx); err != nil {
		return err
	}
	s.tasks.Go(p.keepChecking)
	return nil
}

func (p *partition) subject() string { return "_STAN.part." + p.options.ClusterID }

// identity is equal on the servers of a fault-tolerant group, which share their channels.
func (p *partition) identity() string {
	if p.options.FTGroup != "" {
		return "ft:" + p.options.FTGroup
	}
	return p.id
}

// conflictError reports a channel that two servers claim.
type conflictError struct{ channel, server string }

func (e *conflictError) Error() string {
	return fmt.Sprintf("channel %q causes conflict with channels on server %q", e.channel, e.server)
}

// check sends this server's channels, in as many messages as it takes, and collects the objections.
func (p *partition) check(ctx context.Context) error {
	objection := make(chan error, 1)
	inbox, cancel := p.conn.Inbox(func(m *natsconn.Message) {
		if c, err := wire.DecodeControl(m.Data); err == nil && len(c.Data) > 0 && len(objection) == 0 {
			objection <- &conflictError{string(c.Data), c.ServerID}
		}
	})
	defer cancel()
	for rest := p.patterns; len(rest) > 0; {
		c := wire.Control{Type: wire.Partitioning, ServerID: p.identity()}
		for ; len(rest) > 0 && (c.Data == nil || len(c.Data)+len(rest[0]) < p.conn.MaxPayload()/2); rest = rest[1:] {
			c.Data = wire.AppendChannel(c.Data, rest[0])
		}
		if _, err := natsconn.Publish(p.conn, p.subject(), inbox, c.Encode()); err != nil {
			return fmt.Errorf("stan: cannot send the list of channels: %w", err)
		}
	}
	select {
	case err := <-objection:
		return err
	case <-time.After(partitionWait):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// keepChecking stops the server at a conflict that two checks in a row find. A single one may be with a server that is
// starting, and is about to give up.
func (p *partition) keepChecking() {
	var previous *conflictError
	for wait.SleepOn(p.ctx, p.options.Clock, partitionInterval) {
		conflict, _ := errors.AsType[*conflictError](p.check(p.ctx))
		if conflict != nil && previous != nil && conflict.server == previous.server {
			p.fail(fmt.Errorf("partitioning error: %w", conflict))
			return
		}
		previous = conflict
	}
}

// answer tells another server the first of its channels that this one handles too.
func (p *partition) answer(m *natsconn.Message) {
	c, err := wire.DecodeControl(m.Data)
	if err != nil || c.Type != wire.Partitioning || c.ServerID == p.identity() || len(m.Reply) == 0 {
		return
	}
	theirs, err := wire.DecodeChannels(c.Data)
	if err != nil {
		return
	}
	response := wire.Control{Type: wire.Partitioning, ServerID: p.identity()}
	if i := slices.IndexFunc(theirs, func(their string) bool {
		return slices.ContainsFunc(p.patterns, func(ours string) bool { return limits.Overlap(ours, their) })
	}); i >= 0 {
		response.Data = []byte(theirs[i])
	}
	_, _ = natsconn.Publish(p.conn, string(m.Reply), "", response.Encode()) // the other server checks again later
}
