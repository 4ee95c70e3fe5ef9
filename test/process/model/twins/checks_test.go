//go:build integration

package twins

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/test/kit/histories"
)

// forgive makes some of the messages that a reader is owed optional.
func (l *ledger) forgive(r *reader, applies func(entry) bool) {
	for id, e := range r.owed {
		if applies(e) {
			l.optional[receipt{r.name, id}] = true
			delete(r.owed, id)
		}
	}
}

// forgiveRemoved forgives the messages that a limit or the step has removed before their readers got them.
func (l *ledger) forgiveRemoved(views [2]view) {
	for _, r := range l.readers {
		if r.kind != republisher && (l.removesFrom == r.origin || l.hasLimits(r.origin)) {
			l.forgive(r, func(e entry) bool {
				return !views[0].streams[r.origin].has(e.seq) && !views[1].streams[r.origin].has(e.seq)
			})
		}
	}
}

// works reports whether a reader takes its messages by itself now.
func (l *ledger) works(r *reader) bool {
	switch {
	case r.kind == pullReader, r.paused:
		return false
	case r.kind == pushReader:
		return r.subscribed
	default:
		return r.target == "" || !histories.Refuses(l.streams[r.target])
	}
}

// check returns an error unless a twin is at rest, and has done what the ledger expects.
func (l *ledger) check(v view) error {
	for _, name := range slices.Sorted(maps.Keys(l.readers)) {
		r := l.readers[name]
		if err := cmp.Or(l.checkDebts(r, v), l.checkIdle(r, v)); err != nil {
			return fmt.Errorf("%s on %s: %w", name, r.origin, err)
		}
	}
	for name, s := range v.streams {
		if !isOrigin(name) {
			continue
		}
		if err := cmp.Or(l.checkOrigin(name, s), l.checkRetention(name, v)); err != nil {
			return fmt.Errorf("stream %s: %w", name, err)
		}
	}
	return nil
}

func (l *ledger) checkDebts(r *reader, v view) error {
	var lost, late []string
	for id, e := range r.owed {
		switch isStored := v.streams[r.origin].has(e.seq); {
		case len(v.received[r.name][id]) > 0, r.kind == ownStream && isStored:
		case !isStored && r.kind != republisher:
			lost = append(lost, fmt.Sprint(id, e))
		case l.works(r):
			late = append(late, fmt.Sprint(id, e))
		}
	}
	if len(lost)+len(late) == 0 {
		return nil
	}
	slices.Sort(lost)
	slices.Sort(late)
	return fmt.Errorf("%d messages are lost %s, and %d have not arrived %s",
		len(lost), lost[:min(len(lost), 4)], len(late), late[:min(len(late), 4)])
}

// checkIdle returns an error while a reader is starting, or may take further messages.
func (l *ledger) checkIdle(r *reader, v view) error {
	if r.kind == streamCopy {
		target := v.streams[r.target].info
		for _, s := range append([]*api.SourceInfo{target.Mirror}, target.Sources...) {
			if s == nil || s.Name != r.origin {
				continue
			}
			if s.Active < 0 && s.Error == nil || l.works(r) && (s.Lag > 0 || s.Error != nil) {
				return fmt.Errorf("it is not idle: %s", encode(s))
			}
		}
	}
	if r.config == nil {
		return nil
	}
	c := v.streams[r.origin].consumers[r.name]
	switch {
	case c == nil:
		return errors.New("it is missing")
	case c.PushBound != r.subscribed:
	case l.works(r) && (c.NumPending > 0 || c.NumAckPending > 0):
	case r.kind == forwardReader && !r.paused && c.NumPending > 0 && c.NumAckPending < c.Config.MaxAckPending:
	default:
		return nil
	}
	return fmt.Errorf("it is not idle: %s", encode(c))
}

func (l *ledger) checkOrigin(name string, s *streamView) error {
	c, state := l.streams[name], s.info.State
	before := l.before.streams[name] // under discard new, a lowered limit removes nothing
	if c.MaxBytes > 0 && state.Bytes > uint64(c.MaxBytes) && state.Bytes > before.info.State.Bytes {
		return fmt.Errorf("it has grown to %d bytes, above its limit of %d", state.Bytes, c.MaxBytes)
	}
	if c.MaxMsgs > 0 && state.Messages > uint64(c.MaxMsgs) && state.Messages > before.info.State.Messages {
		return fmt.Errorf("it has %d messages, above its limit of %d", state.Messages, c.MaxMsgs)
	}
	for _, m := range s.messages {
		if m.header.Get("Nats-TTL") == histories.ShortTTL || m.header.Get("Nats-Schedule") == histories.DueSchedule {
			return fmt.Errorf("a message is overdue: %s", m.text)
		}
	}
	readers := 0
	for _, r := range l.readers {
		if r.origin == name && (r.config != nil || r.kind == streamCopy) {
			readers++
		}
	}
	if len(s.consumers) > readers {
		return fmt.Errorf("a consumer is left behind: %s", slices.Sorted(maps.Keys(s.consumers)))
	}
	return nil
}

// checkRetention returns an error if an interest stream or a work queue keeps a message that its readers have finished.
func (l *ledger) checkRetention(name string, v view) error {
	retention := l.streams[name].Retention
	if retention == api.LimitsRetention || l.streams[name].Sealed {
		return nil
	}
	for _, m := range v.streams[name].messages {
		var isFinished, isWanted bool
		for _, r := range l.readers {
			if r.origin == name && r.kind != republisher {
				isFinished = isFinished || r.hasFinished(m, v)
				isWanted = isWanted || l.mayKeep(r, m, v)
			}
		}
		if m.id() != "" && !isWanted && (isFinished || retention == api.InterestRetention) {
			return fmt.Errorf("it keeps a message that no reader needs: %s", m.text)
		}
	}
	return nil
}

func (r *reader) hasFinished(m *storedMessage, v view) bool {
	return r.finished[m.id()] || r.kind != deadLetterReader && len(v.received[r.name][m.id()]) > 0
}

func (l *ledger) mayKeep(r *reader, m *storedMessage, v view) bool {
	switch r.kind {
	case deadLetterReader:
		return !l.works(r)
	case streamCopy:
		return matchesAny(r.filters, m.subject) && (!l.works(r) || !r.hasFinished(m, v))
	default:
		return matchesAny(r.pastFilters, m.subject) && !r.hasFinished(m, v)
	}
}

// compare returns the first difference between the twins.
func (l *ledger) compare(views [2]view) error {
	for _, name := range slices.Sorted(maps.Keys(l.streams)) {
		err := difference("the states of "+name, views[0].streams[name].lines(), views[1].streams[name].lines())
		if err != nil {
			return err
		}
	}
	for _, v := range views {
		for name := range v.received {
			err := difference("the messages of "+name, l.lines(name, views[0]), l.lines(name, views[1]))
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// lines returns what a reader has got. It leaves out the order, since a redelivery or a second source changes that.
func (l *ledger) lines(reader string, v view) (lines []string) {
	for id, texts := range v.received[reader] {
		if id != "" && !l.optional[receipt{reader, id}] {
			lines = append(lines, texts...)
		}
	}
	slices.Sort(lines)
	return lines
}

// settle ends the debts that both twins have paid.
func (l *ledger) settle(v view) {
	for _, r := range l.readers {
		maps.DeleteFunc(r.owed, func(id string, _ entry) bool {
			return r.kind == ownStream || len(v.received[r.name][id]) > 0
		})
	}
}

func (l *ledger) checkNothingOwed() error {
	for name, r := range l.readers {
		if len(r.owed) > 0 {
			return fmt.Errorf("%s has never got %d messages: %.300s", name, len(r.owed), fmt.Sprint(r.owed))
		}
	}
	return nil
}
