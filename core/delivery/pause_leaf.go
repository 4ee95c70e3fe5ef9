package delivery

import (
	"slices"

	"github.com/trellismq/trellis/core/delivery/hold"
	"github.com/trellismq/trellis/core/delivery/pause"
	"github.com/trellismq/trellis/core/subject"
)

// A hub asks a leaf node to pause over their connection: for its own streams, and while another server has asked the
// hub itself. A leaf node cannot pause the clients of its hub, which does not trust it.

// Pauser is a leaf node connection to a server that takes requests to pause its clients.
type Pauser interface {
	// Pause sends a request to pause, or to resume, the clients that publish on a subject. It does not block.
	Pause(subject string, resume bool)
}

// PauseForHub obeys the request of a hub.
func (ps *Pauses) PauseForHub(hub *LeafLink, name string, resume bool) {
	ps.apply(pause.Request{Account: hub.Account.name, Subject: name, Resume: resume}, hub)
}

// pauseLeafUntil keeps the publishers on a leaf node paused until room is closed.
func (ps *Pauses) pauseLeafUntil(key askedPause, room <-chan struct{}) {
	patterns := key.leaf.subjectsReaching(key.account, key.subject)
	ps.asker.Renew(room, func(resume bool) {
		for _, pattern := range patterns {
			key.leaf.Pauser.Pause(pattern, resume)
		}
	})
}

// subjectsReaching returns the patterns on which the other side's messages arrive at a pattern in an account, directly
// or through a mapping and a service import.
func (l *LeafLink) subjectsReaching(a *Account, pattern string) []string {
	var patterns []string
	if a == l.Account {
		patterns = append(patterns, pattern)
	}
	for _, service := range l.Account.imports.Load().services {
		switch both, overlaps := subject.Intersection(pattern, service.Subject); {
		case service.exporter != a || !overlaps:
		case service.Local == service.Subject:
			patterns = append(patterns, both)
		default:
			patterns = append(patterns, service.Local)
		}
	}
	patterns = hold.WithMapped(l.Account.Mappings(), patterns)
	slices.Sort(patterns)
	return slices.Compact(patterns)
}

// relay passes a stream's request on to a leaf node, whose messages have taken the path that it covers.
func (ps *Pauses) relay(leaf *LeafLink, a *Account, path pause.Path, p *pause.Entry) {
	d := ps.dispatcher
	if leaf.Pauser == nil || !p.PausesForStream(d.config.Clock.Now()) {
		return
	}
	key := askedPause{leaf: leaf, account: a, subject: p.Pattern()}
	ps.asker.StartOnce(key, func() {
		resumed := make(chan struct{})
		go func() {
			defer close(resumed)
			path.AwaitStreams(d.ctx, d.config.Clock)
		}()
		ps.pauseLeafUntil(key, resumed)
	})
}
