package delivery

import (
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/core/delivery/hold"
)

// A hub sends its own copy of a message to each server of a leaf cluster, and a stream stores its leader's copy. So the
// leader can change safely only while no copy is on its way. This file is the leaf cluster's side of that pause, and
// hold_for_leaf.go is the hub's.

// Hub is a leaf node connection to a server that takes requests to hold messages.
type Hub interface {
	// Hold sends a request. await, which must be called, returns nil once the hub's earlier messages have been read.
	Hold(id string, subjects []string) (await func(context.Context) error)
	Release(id string)
}

// HasHub reports whether a [Hub] can send messages to the account, directly or through a stream import.
func (a *Account) HasHub() bool {
	fromHub := func(stream streamImport) bool { return len(stream.exporter.hubs()) > 0 }
	return len(a.hubs()) > 0 || slices.ContainsFunc(a.imports.Load().streams, fromHub)
}

func (a *Account) hubs() (hubs []Hub) {
	a.eachLeaf(func(w *leafWatcher) {
		if hub := w.source.from.leaf.Hub; hub != nil {
			hubs = append(hubs, hub)
		}
	})
	return hubs
}

// HoldAtHubs asks this server's hubs to hold the messages that would arrive on the subjects, and waits until they do.
// They then also know of its interest in the subjects. Apply releases the hold.
func (hs *Holds) HoldAtHubs(ctx context.Context, r hold.Request) error {
	h, err := hs.apply(r, holdInterest)
	if h == nil {
		return err
	}
	var answers []func(context.Context) error
	for a, patterns := range h.patternsByAccount() {
		for _, hub := range a.hubs() {
			answers = append(answers, hub.Hold(r.ID, a.withRenamed(patterns)))
			go func() {
				<-h.ended
				hub.Release(r.ID)
			}()
		}
	}
	for _, await := range answers {
		err = errors.Join(err, await(ctx))
	}
	return err
}

// HoldAtSpoke holds this server's own publishers, and waits until its hubs have their earlier messages. It goes on
// reading from the hubs. Apply releases the hold.
func (hs *Holds) HoldAtSpoke(ctx context.Context, r hold.Request) error {
	h, err := hs.apply(r, holdAtSpoke)
	if h == nil {
		return err
	}
	hs.dispatcher.config.Clock.Await(hold.SettleTime, nil, ctx.Done())
	for a := range h.patternsByAccount() {
		a.FlushHubs(ctx)
	}
	return nil
}

// patternsByAccount returns the subjects of the hold in its own account, and in those from which that imports them.
func (h *activeHold) patternsByAccount() map[*Account][]string {
	patterns := make(map[*Account][]string)
	for _, own := range h.subs {
		for _, sub := range append(own.wantedShadows(), own) {
			patterns[sub.account] = append(patterns[sub.account], sub.subject)
		}
	}
	return patterns
}

// withRenamed returns the patterns, and those that the account's mappings and publish transforms may rename to them.
func (a *Account) withRenamed(patterns []string) []string {
	transformed := a.dispatcher.transforms.Current().RenamedSubjects(a.name) // their results are unknown
	all := append(hold.WithMapped(a.Mappings(), patterns), transformed...)
	slices.Sort(all)
	return slices.Compact(all)
}
