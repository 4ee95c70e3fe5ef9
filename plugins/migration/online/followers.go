package online

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// This file finds the positions of mirrors and sources, which nats-server does not report. A position that is too low
// would store messages twice on the new side, and one that is too high would lose them.

const (
	// inFlightTime is how long a message is assumed to take from an upstream into a follower that has no lag.
	inFlightTime = 250 * time.Millisecond
	// retryTime is the longest that a source waits before it offers a rejected message again.
	retryTime = 3 * time.Second
	// clockSkew is by how much the clocks of two servers may differ.
	clockSkew = time.Second
	// sourceHeaderSize is about what a source adds to a message.
	sourceHeaderSize = 256
	// The metadata with these prefixes names the stream for which a server has made a consumer.
	sourceMetadata, mirrorMetadata = "_nats.src.", "_nats.mirror."
)

// link is a mirror or one source of a stream.
type link struct {
	follower *streamCopy
	index    int // in the follower's origins
	origin   *api.StreamSource
	upstream *streamCopy // nil if none of the given accounts has it
	moves    bool        // the upstream is not excluded
	external external

	// What examine has found.
	offset  uint64 // the upstream sequence after which the follower's copy continues
	doubt   string // why offset is not known; empty if it is
	hopeful bool   // only traffic hides the offset
	fits    bool   // the upstream's copy has all that comes after offset, and not less than the follower's
	rests   bool   // the original takes no more messages until its upstream or its consumers change
}

// tail is an upstream's last message for a link.
type tail struct {
	seq      uint64 // 0 if there is none
	time     time.Time
	id       string    // its Nats-Msg-Id, if that is known
	seenAt   time.Time // when it was first found to be the last
	follower uint64    // the follower's last sequence then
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

// labelOf returns what a Nats-Stream-Source header calls an upstream.
func labelOf(name string, e *api.External) string {
	if e == nil || e.APIPrefix == "" {
		return name
	}
	return name + ":" + broker.ShortHash(e.APIPrefix)
}

func (l *link) label() string { return labelOf(l.origin.Name, l.origin.External) }

// key tells the links of one follower apart.
func (l *link) key() string { return l.label() + " " + strings.Join(l.filters(), "\f") + " " }

// hasKey reports whether the key in a Nats-Stream-Source header is that of the link.
func (l *link) hasKey(key string) bool {
	label, rules, hasRules := strings.Cut(key, " ")
	label, _, _ = strings.Cut(label, ":C=") // names a consumer that was made beforehand
	return label == l.label() && (!hasRules || strings.HasPrefix(label+" "+rules, l.key()))
}

// report returns what a description of the follower says about the link, or nil.
func (l *link) report(follower *streamInfo) *api.SourceInfo {
	if l.isMirror() {
		return follower.Mirror
	}
	for _, s := range follower.Sources {
		sameFilters := slices.Equal(filtersOf(s.FilterSubject, s.Transforms), l.filters())
		if labelOf(s.Name, s.External) == l.label() && sameFilters {
			return s
		}
	}
	return nil
}

// position returns the highest upstream sequence that the follower's copy is known to have had. It is exact unless
// later messages were gone before they could be read. upstream may be nil.
func (l *link) position(upstream *streamInfo) (seq uint64, exact bool) {
	f, config := l.follower, &l.follower.original.config
	if l.isMirror() {
		return f.state.Last, true
	}
	newest, found := f.proven[l.key()]
	for key, p := range f.sourced {
		if l.hasKey(key) && p.seq > newest.seq {
			newest, found = p, true
		}
	}
	switch {
	case !found: // nats-server starts a source at the follower's last time if that has a start time or lacks messages
		untouched := f.state.Last < max(config.FirstSeq, 1)
		return 0, untouched || f.unseen == 0 && l.origin.StartTime == nil
	case upstream != nil && newest.predates(upstream):
		return 0, false
	}
	return newest.upstreamSeq, newest.seq >= f.unseen
}

// predates reports whether a position refers to an earlier stream of the upstream's name.
func (p sourcePosition) predates(upstream *streamInfo) bool {
	return p.upstreamSeq > upstream.State.LastSeq ||
		p.time != 0 && upstream.first() <= p.upstreamSeq && upstream.State.FirstTime.UnixNano() > p.time
}

// examine finds the offset of a link whose follower has just been copied, and records proofs of it in the follower.
func (l *link) examine(ctx context.Context) error {
	l.offset = 0
	l.doubt, l.hopeful = "", false
	l.fits, l.rests = true, true
	f := l.follower
	if f.opened || f.original.config.Sealed || l.upstream == nil && l.prefix() == "" {
		return nil
	}
	var upstream *streamInfo
	if l.upstream != nil {
		upstream = l.upstream.original
	}
	position, exact := l.position(upstream)
	l.offset = position
	atEnd := l.moves && position == upstream.State.LastSeq && position <= l.upstream.state.Last
	if atEnd && (exact || position > 0) || !l.moves && exact && !l.dropsDuplicates() {
		return nil
	}
	return l.investigate(ctx)
}

// investigate is examine for a link that may be behind its upstream.
func (l *link) investigate(ctx context.Context) (err error) {
	f := l.follower
	var upstream *streamInfo
	if l.upstream != nil {
		upstream, err = l.upstream.account.from.info(ctx, l.upstream.name)
		if err != nil {
			return err
		}
	}
	position, exact := l.position(upstream)
	last, err := l.findTail(ctx)
	if err != nil && l.upstream == nil && ctx.Err() == nil {
		l.doubt = fmt.Sprintf("the upstream cannot be asked (%v)", err)
		return nil
	}
	if err != nil {
		return err
	}
	passed, err := l.hasPassed(ctx, upstream, position, last)
	if err != nil {
		return err
	}
	now, err := f.account.from.info(ctx, f.name)
	if err != nil {
		return err
	}
	unchanged := now.State.LastSeq == f.state.Last
	obstacle, notIdle := l.obstacle(now), l.whyNotIdle(now, upstream, last)
	idle := obstacle == "" && notIdle == ""
	var mayHaveDropped bool
	var storedNext uint64
	if exact {
		mayHaveDropped, err = l.mayHaveDropped(ctx, position, last)
	}
	if mayHaveDropped && !unchanged {
		storedNext, err = l.storedNext(ctx, now)
	}
	if err != nil {
		return err
	}
	l.offset = position
	l.rests = unchanged && (passed || idle || obstacle != "")
	switch {
	case unchanged && passed && upstream != nil && l.origin.StartSeq <= upstream.State.LastSeq:
		l.prove(upstream.State.LastSeq)
	case unchanged && passed:
		l.prove(position)
	case exact && !mayHaveDropped: // it counts for more than a reported lag
	case storedNext > position:
		l.prove(storedNext - 1)
	case unchanged && idle && (!exact || upstream == nil || f.hasRecentID(last.id)):
		l.prove(max(position, last.seq))
	default:
		l.doubt = cmp.Or(obstacle, notIdle, "it keeps taking messages")
		if exact {
			l.doubt = fmt.Sprintf("it may have dropped the next one as a duplicate (--ignore %s accepts that it is "+
				"stored after the move)", f.name)
		}
		l.hopeful = l.moves && obstacle == "" && (!unchanged || last.follower != f.state.Last)
	}
	if l.moves && !l.upstream.opened {
		ahead := l.offset > l.upstream.state.Last && upstream.State.LastSeq > l.upstream.state.Last
		l.fits = !ahead && (unchanged || upstream.config.Retention == api.LimitsRetention)
	}
	return nil
}

// prove records that the follower's copy has everything that is meant for it up to an upstream sequence.
func (l *link) prove(seq uint64) {
	if !l.isMirror() {
		l.offset = seq
		put(&l.follower.proven, l.key(), sourcePosition{seq: l.follower.state.Last, upstreamSeq: seq})
	}
}

// findTail returns the upstream's last message for the link.
func (l *link) findTail(ctx context.Context) (last tail, err error) {
	f := l.follower
	known, isKnown := f.tails[l.key()]
	if l.upstream == nil && isKnown && known.follower == f.state.Last {
		return known, nil
	}
	if l.upstream == nil {
		last.seq, err = l.externalTail(ctx)
	} else {
		last, err = l.ownTail(ctx)
	}
	if err != nil {
		return last, err
	}
	if isKnown && known.seq == last.seq && known.follower == f.state.Last {
		return known, nil
	}
	last.seenAt, last.follower = time.Now(), f.state.Last
	put(&f.tails, l.key(), last)
	if isKnown {
		last.follower = known.follower
	}
	return last, nil
}

func (l *link) ownTail(ctx context.Context) (last tail, err error) {
	u := l.upstream
	for _, filter := range l.filters() {
		m, err := u.account.from.message(ctx, u.name, uint64(u.largest), map[string]string{"last_by_subj": filter})
		if err != nil && !errors.Is(err, api.ErrNoMessageFound) {
			return last, err
		}
		if err == nil && m.Seq > last.seq {
			last = tail{seq: m.Seq, time: time.Unix(0, m.Time), id: string(header.Get(m.Header, "Nats-Msg-Id"))}
		}
	}
	return last, nil
}

// hasPassed reports whether the upstream has no message that the follower has yet to store. upstream may be nil.
func (l *link) hasPassed(ctx context.Context, upstream *streamInfo, position uint64, last tail) (bool, error) {
	if start := l.origin.StartTime; start != nil && !last.time.IsZero() && last.time.Before(*start) {
		position = last.seq
	}
	passed := last.seq <= position || last.seq < l.origin.StartSeq
	if upstream == nil || upstream.config.Retention == api.LimitsRetention {
		return passed, nil
	}
	consumers, err := l.upstream.account.from.consumers(ctx, upstream)
	if err != nil {
		return false, err
	}
	for _, i := range consumers {
		named := l.origin.Consumer != nil && l.origin.Consumer.Name == i.Name
		sameFilters := slices.Equal(i.config.Filters(), l.filters()) ||
			len(i.config.Filters()) == 0 && l.filters()[0] == ">"
		if named || l.ownsConsumer(i) && sameFilters {
			return passed || last.seq <= i.AckFloor.Stream, nil
		}
	}
	// Without a durable consumer, a message leaves the upstream before the follower has stored it.
	quiet := upstream.State.Messages == l.upstream.original.State.Messages &&
		time.Since(l.upstream.changedAt) > inFlightTime
	return passed && quiet, nil
}

// obstacle returns why the follower may be unable to take its next message, or "". nats-server then reports a lag that
// is up to two messages short.
func (l *link) obstacle(follower *streamInfo) string {
	config, state := &follower.config, &follower.State
	largest, rollups := l.follower.account.from.conn.MaxPayload(), false
	if l.moves {
		largest, rollups = int64(l.upstream.largest), l.upstream.rollups
	}
	largest += sourceHeaderSize
	full := config.MaxMsgs > 0 && state.Messages >= uint64(config.MaxMsgs) ||
		config.MaxBytes > 0 && int64(state.Bytes)+largest > config.MaxBytes ||
		config.DiscardNewPerSubject && state.Messages > 0
	switch report := l.report(follower); {
	case report != nil && report.Error != nil:
		return fmt.Sprintf("the link fails (%v)", report.Error)
	case config.Discard == api.DiscardNew && full:
		return "it may be too full for the next one"
	case config.MaxMsgSize > 0 && largest > int64(config.MaxMsgSize):
		return "its max_msg_size may reject the next one"
	case rollups && !config.AllowRollup && !l.isMirror():
		return "it rejects the upstream's rollups"
	}
	return ""
}

// whyNotIdle returns "" if the follower has heard from the upstream, without lag, well after that stored its last
// message. That is the only evidence if the follower has removed the message already, as a work queue does.
func (l *link) whyNotIdle(follower, upstream *streamInfo, last tail) string {
	config, report := &follower.config, l.report(follower)
	if report == nil || report.Lag > 0 {
		return "it is behind"
	}
	since := last.seenAt.Add(inFlightTime)
	if retried := l.follower.changedAt.Add(retryTime); config.Discard == api.DiscardNew && retried.After(since) &&
		(config.MaxMsgs > 0 || config.MaxBytes > 0 || config.DiscardNewPerSubject) {
		since = retried // it may have been full a moment ago
	}
	if report.Active < 0 || !follower.asked.Add(-report.Active).After(since) {
		return "it has not heard from the upstream lately"
	}
	stored := follower.State.LastTime
	if upstream != nil && upstream.leader() != follower.leader() {
		stored = stored.Add(clockSkew)
	}
	isDuplicate := l.follower.hasRecentID(last.id)
	if follower.State.LastTime.After(time.Unix(0, 0)) && stored.Before(last.time) && !isDuplicate {
		return "it has stored nothing since the upstream's last message"
	}
	return ""
}

// unknown returns the error for a link whose offset has stayed in doubt.
func (l *link) unknown() error {
	return finalf("%s: its position in the source %q is unknown, because no message shows it and %s: "+
		"let it catch up and make room in it, or stop its consumers and publish one more message to that source",
		l.follower, l.origin.Name, l.doubt)
}

// ownsConsumer reports whether a consumer of the upstream is the one that the old side has made for the link.
func (l *link) ownsConsumer(i *consumerInfo) bool {
	prefix := sourceMetadata
	if l.isMirror() {
		prefix = mirrorMetadata
	}
	a, metadata := l.follower.account, i.config.Metadata
	return i.config.Sourcing && l.origin.Consumer == nil && metadata[prefix+"stream"] == l.follower.name &&
		metadata[prefix+"acc"] == cmp.Or(a.name, metadata[prefix+"acc"]) && metadata[prefix+"domain"] == a.domains[0]
}

// follower names the stream for which a server has made the consumer, and reports whether there is one in a domain.
func (i *consumerInfo) follower(domain string) (name string, ok bool) {
	metadata := i.config.Metadata
	for _, prefix := range []string{sourceMetadata, mirrorMetadata} {
		stream := metadata[prefix+"stream"]
		if i.config.Sourcing && stream != "" && metadata[prefix+"domain"] == domain {
			return fmt.Sprintf("stream %q of account %q", stream, metadata[prefix+"acc"]), true
		}
	}
	return "", false
}
