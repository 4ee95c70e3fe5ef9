package online

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/migrate/transfer"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// This file finds the positions of mirrors and sources, which nats-server does not report. A position that is too low
// would store messages twice on the new side, and one that is too high would lose them.

// inFlightTime is how long a message is assumed to take from an upstream into a follower that has no lag.
const inFlightTime = 250 * time.Millisecond

func isExternal(u *api.StreamSource) bool { return u.External != nil && u.External.APIPrefix != "" }

// sourcedMessage is the newest message that a stream has copied from one source.
type sourcedMessage struct{ seq, upstreamSeq uint64 }

// parseSourceHeader returns the upstream sequence in a Nats-Stream-Source header, and the key of its source; see
// transfer.PrepareRequest.
func parseSourceHeader(value []byte) (key string, seq uint64, ok bool) {
	fields := bytes.SplitN(value, []byte(" "), 5)
	if len(fields) < 2 {
		return "", 0, false
	}
	key = string(fields[0])
	if len(fields) >= 4 {
		key += " " + string(fields[2]) + " " + string(fields[3])
	}
	seq, err := strconv.ParseUint(string(fields[1]), 10, 64)
	return key, seq, err == nil
}

// noteSource remembers where a message came from, which outlasts the message.
func (c *streamCopy) noteSource(m *transfer.Message) {
	if len(c.original.config.Sources) == 0 {
		return
	}
	key, seq, ok := parseSourceHeader(header.Get(m.Header, "Nats-Stream-Source"))
	if !ok || c.sourced[key].seq > m.Seq {
		return
	}
	if c.sourced == nil {
		c.sourced = make(map[string]sourcedMessage)
	}
	c.sourced[key] = sourcedMessage{m.Seq, seq}
}

// isLive reports whether a stream keeps receiving messages from outside the account.
func (c *streamCopy) isLive(visited map[*streamCopy]bool) bool {
	if visited[c] {
		return false
	}
	visited[c] = true
	return slices.ContainsFunc(c.original.config.Origins(), func(u *api.StreamSource) bool {
		upstream := c.account.copies[u.Name]
		return isExternal(u) || upstream == nil || upstream.isLive(visited)
	})
}

// link is a mirror or source whose upstream moves too.
type link struct {
	follower, upstream *streamCopy
	index              int // in the follower's origins
	origin             *api.StreamSource
	drained            bool // the follower's copy has everything of the upstream's copy that is meant for it
}

func (a *account) findLinks() (links []*link) {
	for _, c := range a.sorted() {
		for i, u := range c.original.config.Origins() {
			if upstream := a.copies[u.Name]; upstream != nil && !isExternal(u) {
				links = append(links, &link{follower: c, upstream: upstream, index: i, origin: u})
			}
		}
	}
	return links
}

func (l *link) isMirror() bool { return l.follower.original.config.Mirror != nil }

// filtersOf returns the subjects that a mirror or source selects.
func filtersOf(filter string, transforms []api.SubjectTransform) (all []string) {
	for _, t := range transforms {
		all = append(all, t.From())
	}
	if all == nil {
		return []string{cmp.Or(filter, ">")}
	}
	return all
}

func (l *link) filters() []string { return filtersOf(l.origin.FilterSubject, l.origin.Transforms) }

// report returns what the old side says about the link, or nil.
func (l *link) report() *api.SourceInfo {
	if l.isMirror() {
		return l.follower.original.Mirror
	}
	for _, s := range l.follower.original.Sources {
		sameFilters := slices.Equal(filtersOf(s.FilterSubject, s.Transforms), l.filters())
		if s.Name == l.origin.Name && (s.External == nil || s.External.APIPrefix == "") && sameFilters {
			return s
		}
	}
	return nil
}

// position returns the highest upstream sequence that the follower's copy is known to have had.
func (l *link) position() (seq uint64) {
	if l.isMirror() {
		return l.follower.state.Last
	}
	var newest sourcedMessage
	for key, m := range l.follower.sourced {
		label, rules, hasRules := strings.Cut(key, " ")
		label, _, _ = strings.Cut(label, ":C=") // names a consumer that was made beforehand
		sameFilters := !hasRules || strings.HasPrefix(rules, strings.Join(l.filters(), "\f")+" ")
		if label == l.origin.Name && sameFilters && m.seq > newest.seq {
			newest = m
		}
	}
	return newest.upstreamSeq
}

// settle sets l.drained, and reports whether the two copies fit together without further waiting.
func (l *link) settle(ctx context.Context) (bool, error) {
	upstream, position := l.upstream, l.position()
	if l.follower.opened || l.follower.original.config.Sealed {
		return true, nil
	}
	if position > upstream.state.Last { // the upstream has grown since it was copied
		return false, nil
	}
	l.drained = position == upstream.state.Last || l.wasIdle()
	if l.drained || upstream.original.config.Retention != api.LimitsRetention {
		return l.drained, nil
	}
	for _, filter := range l.filters() {
		m, err := upstream.account.from.message(ctx, upstream.name, map[string]string{"last_by_subj": filter})
		if err != nil && !errors.Is(err, api.ErrNoMessageFound) {
			return false, err
		}
		if err == nil && m.Seq > position {
			return upstream.isLive(make(map[*streamCopy]bool)), nil
		}
	}
	l.drained = true
	return true, nil
}

// wasIdle reports whether the follower has heard from the upstream, without lag, well after that stored its last
// message. That is the only evidence if the follower has removed the message already, as a work queue does.
func (l *link) wasIdle() bool {
	report := l.report()
	if report == nil || report.Error != nil || report.Lag > 0 || report.Active < 0 {
		return false
	}
	heardAt := l.follower.original.asked.Add(-report.Active)
	return heardAt.After(l.upstream.changedAt.Add(inFlightTime))
}

// offset returns the upstream sequence after which the follower's copy continues.
func (l *link) offset() uint64 {
	position, u := l.position(), l.origin
	startsLater := u.StartSeq > l.upstream.state.Last ||
		u.StartTime != nil && u.StartTime.After(l.upstream.original.State.LastTime)
	if l.drained && !l.isMirror() && !startsLater {
		return max(position, l.upstream.state.Last)
	}
	return position
}

// ownsConsumer reports whether a consumer of the upstream is the one that the old side has made for the link.
func (l *link) ownsConsumer(i *consumerInfo) bool {
	prefix := "_nats.src."
	if l.isMirror() {
		prefix = "_nats.mirror."
	}
	a, metadata := l.follower.account, i.config.Metadata
	return i.config.Sourcing && l.origin.Consumer == nil && metadata[prefix+"stream"] == l.follower.name &&
		metadata[prefix+"acc"] == cmp.Or(a.name, metadata[prefix+"acc"]) && metadata[prefix+"domain"] == a.domains[0]
}
