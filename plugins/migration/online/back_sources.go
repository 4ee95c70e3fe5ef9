package online

import (
	"bytes"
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
	"github.com/trellismq/trellis/plugins/jetstream/archive"
)

// This file makes the mirrors and sources of a restored stream continue where they were. See "Going back" in doc.go.

const sourceHeader = "Nats-Stream-Source"

// sourcePositions is what a restore adds to the messages of a stream with sources, or changes in them.
type sourcePositions struct {
	placeholders []archive.Item // ascending
	// recreated has the keys of the sources whose headers refer to an earlier upstream of the same name.
	recreated map[string]bool
}

// originsOf returns the mirror or the sources of a stream.
func originsOf(c *api.StreamConfig) []*api.StreamSource {
	if c.Mirror != nil {
		return []*api.StreamSource{c.Mirror}
	}
	return c.Sources
}

func isExternal(o *api.StreamSource) bool { return o.External != nil && o.External.APIPrefix != "" }

// upstreamsOf returns the moving streams that a stream of an account copies. Any stream with the name of an external
// upstream counts as that.
func (b *Back) upstreamsOf(a *account, c *api.StreamConfig) (all []*backStream) {
	for _, o := range originsOf(c) {
		for _, s := range b.streams {
			isItself := s.account == a && s.name == c.Name
			if s.name == o.Name && !isItself && (s.account == a || isExternal(o)) {
				all = append(all, s)
			}
		}
	}
	return all
}

// reportOn returns what the description of a stream says about one of its origins, or nil.
func (s *streamInfo) reportOn(o *api.StreamSource) *api.SourceInfo {
	if s.config.Mirror != nil {
		return s.Mirror
	}
	for _, r := range s.Sources {
		sameFilter := r.FilterSubject == o.FilterSubject && slices.Equal(r.Transforms, o.Transforms)
		if labelOf(r.Name, r.External) == labelOf(o.Name, o.External) && sameFilter {
			return r
		}
	}
	return nil
}

// isBlocked reports whether the stream refuses the next message of an upstream, for example because it is full.
func (s *streamInfo) isBlocked() bool {
	return slices.ContainsFunc(originsOf(&s.config), s.isBlockedAt)
}

func (s *streamInfo) isBlockedAt(o *api.StreamSource) bool {
	r := s.reportOn(o)
	return r != nil && r.Lag > 0 && r.Error != nil
}

// sourceKey returns the key that parseSourceHeader finds in the headers of a source.
func sourceKey(o *api.StreamSource) string {
	label := labelOf(o.Name, o.External)
	if o.Consumer != nil {
		label += ":C=" + broker.ShortHash(o.Consumer.Name)
	}
	var destinations []string
	for _, t := range o.Transforms {
		destinations = append(destinations, cmp.Or(t.Destination, ">"))
	}
	filters := strings.Join(filtersOf(o.FilterSubject, o.Transforms), "\f")
	return label + " " + filters + " " + cmp.Or(strings.Join(destinations, "\f"), ">")
}

// examineLinks fails until the stream's mirror or sources are at rest, and then finds the positions of the sources.
func (s *backStream) examineLinks(ctx context.Context) error {
	s.sources = sourcePositions{}
	if s.config.Sealed { // it takes no more messages
		return nil
	}
	for _, o := range originsOf(s.config) {
		switch r := s.original.stream.reportOn(o); {
		case r == nil:
			return fmt.Errorf("its link to %q has not started", o.Name)
		case r.Lag > 0 && r.Error == nil:
			return fmt.Errorf("it is %d messages behind %q: stop the publishers, and let it catch up", r.Lag, o.Name)
		}
		if s.isLeftBehind(o) {
			s.differs(s.name, "its upstream %q is left out, so it gets no more of those messages", o.Name)
		}
		if isExternal(o) {
			s.notes = append(s.notes, fmt.Sprintf("nats-server needs the same import or link to its external "+
				"upstream %q, and that stream must be at rest too", o.Name))
		}
		if isExternal(o) && o.Consumer != nil {
			s.notes = append(s.notes, fmt.Sprintf("nats-server copies from %q only if the consumer %q has ack_policy "+
				"flow_control", o.Name, o.Consumer.Name))
		}
	}
	if len(s.config.Sources) == 0 {
		return nil
	}
	return s.locateSources(ctx)
}

// examineBacklogs adds a problem for each interest stream that keeps messages for a blocked mirror or source of this
// one. That link has no consumer in the restore, so nats-server removes what the other consumers have finished.
func (s *backStream) examineBacklogs() {
	if s.config == nil || s.config.Sealed {
		return
	}
	for _, o := range originsOf(s.config) {
		keepsBacklog := func(upstream *backStream) bool {
			isInterest := upstream.config != nil && upstream.config.Retention == api.InterestRetention
			return upstream.name == o.Name && isInterest && len(upstream.original.consumers) > 0
		}
		if s.original.stream.isBlockedAt(o) && slices.ContainsFunc(s.upstreams, keepsBacklog) {
			s.problems = append(s.problems, fmt.Sprintf("it refuses the next message of %q, and nats-server would "+
				"remove the waiting messages from that interest stream: make room in it, so that it catches up",
				o.Name))
		}
	}
}

func (s *backStream) isLeftBehind(o *api.StreamSource) bool {
	return !isExternal(o) && slices.Contains(s.back.migration.options.Exclude, o.Name)
}

// locateSources plans a placeholder for each source whose newest header is not at its position.
func (s *backStream) locateSources(ctx context.Context) error {
	newest, free, err := s.scanSources(ctx)
	if err != nil {
		return err
	}
	origins := slices.Clone(s.config.Sources)
	// The source with the latest header has the fewest sequences to choose from.
	slices.SortStableFunc(origins, func(a, b *api.StreamSource) int {
		return cmp.Compare(newest[sourceKey(b)].seq, newest[sourceKey(a)].seq)
	})
	for _, o := range origins {
		key, position := sourceKey(o), s.original.stream.reportOn(o).Seq
		shown := newest[key]
		if shown.seq == 0 && s.wouldSkipBacklog(o) {
			return finalf("it refuses the next message of a source, and nats-server would skip messages of its "+
				"source %q: make room in it, so that it catches up", o.Name)
		}
		if err := s.checkFormerCopies(ctx, o, shown.upstreamSeq, newest[formerKey(key)].upstreamSeq); err != nil {
			return err
		}
		misleads, err := s.misleads(ctx, o, shown.upstreamSeq, position)
		switch {
		case err != nil:
			return err
		case !misleads:
		case len(free) > 0 && free[len(free)-1].Seq > shown.seq:
			s.addPlaceholder(free[len(free)-1], key, position)
			free = free[:len(free)-1]
		case shown.upstreamSeq > position:
			put(&s.sources.recreated, key, true)
		case s.config.Window > 0: // nothing was removed after that header, so only duplicates can be missing
			s.differs(s.name, "its source %q may have dropped its latest messages as duplicates. nats-server "+
				"offers them again, and stores those whose IDs it no longer knows", o.Name)
		}
	}
	if len(s.sources.placeholders) > 0 && s.original.stream.isBlocked() {
		return finalf("it refuses the next message of a source, and has removed the latest one: make room in it, so " +
			"that it catches up")
	}
	return nil
}

// checkFormerCopies fails if a source has left out messages after its newest header, because a former source of its
// upstream has copied them. former is the upstream sequence that the former sources have reached.
func (s *backStream) checkFormerCopies(ctx context.Context, o *api.StreamSource, shown, former uint64) error {
	passed := max(shown, s.original.stream.reportOn(o).Seq)
	if former <= passed || isExternal(o) || s.original.stream.isBlockedAt(o) {
		return nil
	}
	hasLeftOut, err := s.misleads(ctx, o, passed, former)
	if err != nil || !hasLeftOut {
		return err
	}
	return finalf("its source %q has copied its latest messages under another filter, and nats-server would copy "+
		"them again: publish one more message that the source copies, on %s",
		o.Name, strings.Join(filtersOf(o.FilterSubject, o.Transforms), " or "))
}

// formerKey returns the key that stands for all former sources of the upstream in a source's key.
func formerKey(key string) string {
	label, _, _ := strings.Cut(key, " ")
	return label
}

// wouldSkipBacklog reports whether a source of which the stream has no message loses some that are waiting. nats-server
// starts it at the time of the stream's last message, if the stream lacks sequence 1 or the source has a start time.
func (s *backStream) wouldSkipBacklog(o *api.StreamSource) bool {
	original := s.original.stream
	startsByTime := o.StartSeq == 0 && (original.first() > 1 || o.StartTime != nil)
	return startsByTime && original.reportOn(o).Lag > 0
}

// scanSources returns the newest header of each source, and as many of the highest unused sequences as there are
// sources. Those are ascending, and have times that keep the stream's times in order. Of the former sources of an
// upstream, it returns the header with the highest upstream sequence, under their formerKey.
func (s *backStream) scanSources(ctx context.Context) (map[string]sourcePosition, []archive.Item, error) {
	newest, wanted := make(map[string]sourcePosition), uint64(len(s.config.Sources))
	for _, o := range s.config.Sources {
		newest[sourceKey(o)] = sourcePosition{}
	}
	var free []archive.Item
	next := max(s.config.FirstSeq, 1)
	passTo := func(end uint64, time int64) {
		for seq := max(next, end-min(end, wanted)); seq < end; seq++ {
			free = append(free, archive.Item{Kind: archive.Message, Seq: seq, Time: time})
		}
		free = slices.Delete(free, 0, max(len(free)-int(wanted), 0))
		next = end + 1
	}
	err := s.scan(ctx, func(m *archive.Item) {
		passTo(m.Seq, m.Time)
		key, seq, ok := parseSourceHeader(header.Get(m.Header, sourceHeader))
		_, isConfigured := newest[key]
		switch {
		case !ok:
		case isConfigured:
			newest[key] = sourcePosition{seq: m.Seq, upstreamSeq: seq}
		case seq > newest[formerKey(key)].upstreamSeq:
			newest[formerKey(key)] = sourcePosition{seq: m.Seq, upstreamSeq: seq}
		}
	})
	passTo(s.original.stream.State.LastSeq+1, time.Now().UnixNano())
	return newest, free, err
}

// misleads reports whether a source that continues after the sequence shown may get other messages than one that
// continues after its position.
func (s *backStream) misleads(ctx context.Context, o *api.StreamSource, shown, position uint64) (bool, error) {
	if shown >= position || isExternal(o) {
		return shown != position, nil
	}
	for _, filter := range filtersOf(o.FilterSubject, o.Transforms) {
		request := map[string]any{"seq": max(shown+1, o.StartSeq), "next_by_subj": filter}
		m, err := s.account.from.message(ctx, o.Name, 0, request)
		switch {
		case errors.Is(err, api.ErrNoMessageFound), errors.Is(err, api.ErrStreamNotFound):
		case err != nil:
			return false, err
		case m.Seq <= position:
			return true, nil
		}
	}
	return false, nil
}

func (s *backStream) addPlaceholder(m archive.Item, key string, position uint64) {
	label, rules, _ := strings.Cut(key, " ")
	m.Name = fmt.Sprintf("%s.%d", closedSubject(s.name), m.Seq)
	m.Header = fmt.Appendf(nil, "%s%s: %s %d %s %s\r\n\r\n",
		header.VersionLine, sourceHeader, label, position, rules, m.Name)
	s.sources.placeholders = slices.Insert(s.sources.placeholders, 0, m)
}

// eraseIdentity overwrites the upstream's identity in a message's source header with blanks, so that the message keeps
// its size. The identity would make nats-server take the restored upstream for another stream.
func (p *sourcePositions) eraseIdentity(block []byte) {
	const identityField = 5
	value := header.Get(block, sourceHeader)
	fields := bytes.Split(value, []byte(" "))
	if len(fields) <= identityField {
		return
	}
	if key, _, _ := parseSourceHeader(value); p.recreated[key] {
		return
	}
	for i := range fields[identityField] {
		fields[identityField][i] = ' '
	}
}

// servesMovingStream reports whether a server has made a consumer for a mirror or source that moves too. nats-server
// makes another one, and would keep messages for the old one for ever.
func (b *Back) servesMovingStream(i *consumerInfo) bool {
	metadata := i.config.Metadata
	return i.config.Sourcing && slices.ContainsFunc(b.streams, func(s *backStream) bool {
		a := s.account
		return slices.ContainsFunc([]string{sourceMetadata, mirrorMetadata}, func(prefix string) bool {
			inAccount := a.name == "" || slices.Contains([]string{a.name, a.newName}, metadata[prefix+"acc"])
			return metadata[prefix+"stream"] == s.name && inAccount &&
				slices.Contains(a.domains[:], metadata[prefix+"domain"])
		})
	})
}

// checkLinks fails until each mirror and source that works on Trellis works on nats-server too.
func (s *backStream) checkLinks(copied *streamInfo) error {
	for _, o := range originsOf(s.config) {
		before := s.original.stream.reportOn(o)
		if s.config.Sealed || s.isLeftBehind(o) || before.Error != nil {
			continue
		}
		switch r := copied.reportOn(o); {
		case r != nil && r.Error != nil:
			return fmt.Errorf("on nats-server, its link to %q fails: %v", o.Name, r.Error)
		case r == nil || r.Active < 0 || r.Lag > 0:
			return fmt.Errorf("on nats-server, its link to %q has not started", o.Name)
		}
	}
	return nil
}
