package online

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// topology says how messages flow between the streams of all accounts.
type topology struct {
	streams  []*streamCopy // those that move
	excluded []*streamCopy
	links    []*link // the mirrors and sources of streams
	feeds    []feed
}

// feed is a stream that republishes into another. Unlike a source, it does not repeat what the other has missed.
type feed struct{ from, into *streamCopy }

// standIns returns unattached copies of some originals, by name.
func (a *account) standIns(originals map[string]*streamInfo) (all []*streamCopy) {
	for _, name := range slices.Sorted(maps.Keys(originals)) {
		all = append(all, &streamCopy{account: a, name: name, original: originals[name]})
	}
	return all
}

// newTopology relates streams as far as their configurations and known messages tell. It sends no request, so external
// upstreams are unknown.
func newTopology(streams, excluded []*streamCopy) *topology {
	t := &topology{streams: streams, excluded: excluded}
	all := slices.Concat(streams, excluded)
	for _, c := range streams {
		for i, u := range c.original.config.Origins() {
			l := &link{follower: c, index: i, origin: u}
			if l.prefix() == "" {
				t.connect(l, c.account)
			}
			t.links = append(t.links, l)
		}
	}
	for _, from := range all {
		if from.original.config.Republish == nil {
			continue
		}
		destination := patternOf(from.original.config.Republish.Destination)
		captures := func(pattern string) bool { return subject.Intersects(pattern, destination) }
		for _, into := range all {
			subjects := into.original.subjects()
			// An import usually keeps the subject. That is assumed only where it would part two streams.
			parted := slices.Contains(excluded, from) != slices.Contains(excluded, into)
			isOwn := func(c *streamCopy) bool { return c.account == into.account && c.name == from.name }
			mayArrive := into.account == from.account || parted && !slices.ContainsFunc(all, isOwn)
			bySubject := mayArrive && slices.ContainsFunc(subjects, captures)
			byMessages := into.republishers[from.name] && len(subjects) > 0 // through an import or a mapping
			if into != from && !into.original.config.Sealed && (bySubject || byMessages) {
				t.feeds = append(t.feeds, feed{from, into})
			}
		}
	}
	return t
}

// patternOf returns a wildcard for all subjects that the destination of a subject transform can give.
func patternOf(destination string) string {
	tokens := strings.Split(destination, ".")
	for i, token := range tokens {
		isFunction, name := strings.HasPrefix(token, "{{"), strings.ToLower(token)
		switch {
		case isFunction && (strings.Contains(name, "split") || strings.Contains(name, "slice")):
			return strings.Join(append(tokens[:i], ">"), ".")
		case isFunction, len(token) > 1 && token[0] == '$' && strings.Trim(token[1:], "0123456789") == "":
			tokens[i] = "*"
		}
	}
	return strings.Join(tokens, ".")
}

// find returns a stream of an account, or nil, and whether it moves.
func (t *topology) find(a *account, name string) (c *streamCopy, moves bool) {
	is := func(c *streamCopy) bool { return c.account == a && c.name == name }
	if i := slices.IndexFunc(t.streams, is); i >= 0 {
		return t.streams[i], true
	}
	if i := slices.IndexFunc(t.excluded, is); i >= 0 {
		return t.excluded[i], false
	}
	return nil, false
}

// connect gives a link the upstream that an account has.
func (t *topology) connect(l *link, a *account) { l.upstream, l.moves = t.find(a, l.origin.Name) }

// survey returns the topology of some streams, with their external upstreams.
func (m *Migration) survey(ctx context.Context, streams []*streamCopy) (*topology, error) {
	var excluded []*streamCopy
	for _, a := range m.accounts {
		excluded = append(excluded, a.standIns(a.excluded)...)
	}
	t := newTopology(streams, excluded)
	return t, each(t.links, func(l *link) error {
		if l.prefix() == "" {
			return nil
		}
		return t.locateExternal(ctx, l)
	})
}

// isLive reports whether a stream keeps receiving messages when all that move are closed.
func (t *topology) isLive(c *streamCopy) bool {
	reached := []*streamCopy{c}
	for i := 0; i < len(reached) && len(c.original.config.Origins()) > 0; i++ {
		for _, l := range t.links {
			switch {
			case l.follower != reached[i], l.upstream == nil && l.prefix() == "":
			case !l.moves:
				return true
			case !slices.Contains(reached, l.upstream):
				reached = append(reached, l.upstream)
			}
		}
	}
	return false
}

// stages returns the streams in the order in which they are closed, which is the reverse of that in which they are
// opened. Whatever leads to republishing comes first, because imports and mappings hide where that arrives. If streams
// republish in a circle, one of them is returned too.
func (t *topology) stages() (stages [][]*streamCopy, circular *streamCopy) {
	depth := make(map[*streamCopy]int)
	for _, c := range t.streams {
		if c.original.config.Republish != nil {
			depth[c] = 0
		}
	}
	leads := func(c *streamCopy) bool {
		_, ok := depth[c]
		return ok
	}
	for known := -1; known < len(depth); {
		known = len(depth)
		for _, l := range t.links {
			if l.moves && leads(l.follower) {
				depth[l.upstream] = 0
			}
		}
	}
	last, changed := 0, true
	follow := func(first, second *streamCopy, distance int) {
		if leads(first) && leads(second) && depth[second] < depth[first]+distance {
			depth[second] = depth[first] + distance
			last, changed = max(last, depth[second]), true
			if last > len(depth) && circular == nil {
				circular = second
			}
		}
	}
	for changed && circular == nil {
		changed = false
		for _, l := range t.links {
			follow(l.upstream, l.follower, 0)
		}
		for _, f := range t.feeds {
			follow(f.from, f.into, 1)
		}
	}
	stages = make([][]*streamCopy, last+2)
	for _, c := range t.streams {
		if !leads(c) {
			depth[c] = last + 1
		}
		stages[depth[c]] = append(stages[depth[c]], c)
	}
	return slices.DeleteFunc(stages, func(stage []*streamCopy) bool { return stage == nil }), circular
}

// problems returns the reasons why the streams cannot move without a change for their clients.
func (t *topology) problems() (all []problem) {
	add := func(c *streamCopy, format string, args ...any) {
		if !c.opened {
			all = append(all, problem{c, fmt.Sprintf(format, args...)})
		}
	}
	for _, l := range t.links {
		if text := l.problem(); text != "" {
			add(l.follower, "%s", text)
		}
	}
	const together = "move the two together, or remove the republish setting for the time of the move"
	for _, f := range t.feeds {
		switch fromStays, intoStays := slices.Contains(t.excluded, f.from), slices.Contains(t.excluded, f.into); {
		case fromStays && intoStays:
		case fromStays && f.from.original.closure == nil:
			add(f.into, "%s republishes into it, and stays on the old side: %s", f.from, together)
		case intoStays && f.into.original.closure == nil:
			add(f.from, "it republishes into %s, which stays on the old side: %s", f.into, together)
		case !fromStays && t.isLive(f.from):
			add(f.from, "it republishes into %s, and copies a stream that cannot be closed: remove that source or the "+
				"republish setting for the time of the move", f.into)
		}
	}
	for _, c := range t.streams {
		for _, name := range t.unknownRepublishers(c) {
			add(c, "it has messages that a stream %q has republished, and no given account has that: add the users of "+
				"its account; if it no longer republishes on the old side, confirm that with --ignore", name)
		}
	}
	for _, from := range t.excluded {
		if into := t.possibleImporter(from); into != nil {
			add(into, "%s republishes and stays on the old side, and an import may bring its messages here: %s; if no "+
				"stream of another account stores them, confirm that with --ignore", from, together)
		}
	}
	if _, c := t.stages(); c != nil {
		add(c, "it is in or behind a circle of streams that republish into each other, so none can be closed first: "+
			"remove the republish setting of one for the time of the move")
	}
	return all
}

// unknownRepublishers returns the streams that have republished into one, and about which nothing is known.
func (t *topology) unknownRepublishers(c *streamCopy) []string {
	if len(c.republishers) == 0 || !c.original.takesWrites() {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.republishers)), func(name string) bool {
		explains := func(other *streamCopy) bool {
			return other != c && other.name == name && other.original.config.Republish != nil
		}
		return c.account.migration.ignores(name) || slices.ContainsFunc(slices.Concat(t.streams, t.excluded), explains)
	})
}

// possibleImporter returns a stream of another account that is to move, and into which an excluded one may republish.
func (t *topology) possibleImporter(from *streamCopy) *streamCopy {
	if s := from.original; s.config.Republish == nil || s.closure != nil || from.account.migration.ignores(from.name) {
		return nil
	}
	for _, c := range t.streams {
		if c.account != from.account && !c.opened && c.original.takesWrites() {
			return c
		}
	}
	return nil
}

// excludedLinks returns the links of excluded streams to upstreams in their account that are still to move.
func (t *topology) excludedLinks() (all []*link) {
	for _, c := range t.excluded {
		for i, u := range c.original.config.Origins() {
			l := &link{follower: c, index: i, origin: u}
			t.connect(l, c.account)
			if l.prefix() == "" && l.moves && !l.upstream.opened && !c.original.config.Sealed {
				all = append(all, l)
			}
		}
	}
	return all
}

// abandonedFollowers returns a problem for each work queue or interest stream that would move without a stream that
// copies it. What it keeps for that one would be lost, or never released. The streams must have their consumers.
func (t *topology) abandonedFollowers() (all []problem) {
	followers := make(map[*streamCopy]string)
	for _, c := range t.streams {
		for _, i := range c.consumers {
			name, isLocal := i.follower(c.account.domains[0])
			owns := func(l *link) bool { return l.upstream == c && l.ownsConsumer(i) }
			if isLocal && !slices.ContainsFunc(t.links, owns) {
				followers[c] = fmt.Sprintf("%s, through the consumer %q,", name, i.Name)
			}
		}
	}
	for _, l := range t.excludedLinks() {
		followers[l.upstream] = l.follower.String()
	}
	for _, c := range t.streams {
		if name := followers[c]; name != "" && !c.opened && c.original.config.Retention != api.LimitsRetention {
			all = append(all, problem{c, name + " copies it and does not move, but each message goes to one side " +
				"only: move the two together, or remove that mirror or source and its consumer"})
		}
	}
	return all
}

// problem is why a stream cannot move.
type problem struct {
	stream *streamCopy
	text   string
}

func (p problem) Error() string { return p.stream.String() + ": " + p.text }

// err returns the problems as a final error, or nil.
func (t *topology) err() error {
	return each(t.problems(), func(p problem) error { return finalError{p} })
}

// problem returns why a link cannot go on on the new side, or "".
func (l *link) problem() string {
	retains := l.external.retains
	if l.upstream != nil {
		retains = l.upstream.original.config.Retention != api.LimitsRetention && l.upstream.original.closure == nil
	}
	switch {
	case l.external.doubt != nil:
		return fmt.Sprintf("its external upstream %q may be the stream of that name which moves too, and that "+
			"cannot be checked (%v): let the user request %q, or let the other account's user subscribe to %q",
			l.origin.Name, l.external.doubt, prefixed(l.prefix(), "STREAM.INFO."+l.origin.Name),
			apiPrefix+"CONSUMER.CREATE.>")
	case !l.moves && (retains || l.origin.Consumer != nil && l.prefix() != "") && !l.follower.original.config.Sealed:
		return fmt.Sprintf("its upstream %q does not move, and gives each message to one side only: move the two "+
			"together, or stop its publishers, let it drain, and remove the source for the time of the move",
			l.origin.Name)
	}
	return ""
}

// currentTopology returns the topology of the copies. It fails if they cannot move.
func (m *Migration) currentTopology(ctx context.Context) (*topology, error) {
	t, err := m.survey(ctx, m.copies())
	return t, errors.Join(err, t.err())
}
