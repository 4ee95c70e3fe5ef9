package storemove

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/shellword"
	"github.com/trellismq/trellis/plugins/streams/store"
)

// This file has what differs if a store is shared between the servers of a cluster.

// maxStaying is how many of the streams that cannot enter a shared store a report names.
const maxStaying = 10

func (s *Server) isShared(name string) bool { return slices.Contains(s.Stores.Shared(), name) }

func (s *Server) has(name string) bool { return hasStore(s.Stores, name) }

// hasStore reports whether a store is open, or is shared and may be open on another server.
func hasStore(stores *store.Stores, name string) bool {
	return stores.Store(name) != nil || slices.Contains(stores.Shared(), name)
}

// sharedRefusal is refusal for what only a shared store rules out.
func (s *Server) sharedRefusal(q Selection) string {
	if s.isShared(q.From) && s.isShared(q.To) {
		return fmt.Sprintf("stores %q and %q are both shared: move to a local store first", q.From, q.To)
	}
	return ""
}

// noteOnNewReplicas is the note on a source that takes new replicated streams in place of a shared default store.
func noteOnNewReplicas(source string) string {
	if source == store.Implicit {
		return "new streams with several replicas go to the implicit store, unless `replicated` names another"
	}
	return fmt.Sprintf("new streams with several replicas go to store %q until you remove it; that reload logs "+
		"which local store takes them then, if any", source)
}

// canEnterShared reports whether a stream can move into a shared store.
func (s *stream) canEnterShared() bool { return s.name.Kind == jetStreamKind && s.replicas <= 1 }

// moves reports whether a selection moves a stream that is in its source.
func (s *Server) moves(held *stream, q Selection) bool {
	return held.selectedBy(q) && (held.canEnterShared() || !s.isShared(q.To))
}

// movesState reports whether a selection moves the deployments and the cluster's metadata.
func (s *Server) movesState(q Selection) bool { return !q.Narrowed() && !s.isShared(q.To) }

// staying says what is selected but cannot enter a shared target, and what to do about it.
func (s *Server) staying(inv *inventory, q Selection) (lines []string) {
	if !s.isShared(q.To) {
		return nil
	}
	replicated, others := 0, !q.Narrowed() && (inv.meta || inv.hasDeployments())
	for _, held := range inv.held {
		switch {
		case !held.selectedBy(q) || held.canEnterShared():
		case held.name.Kind != jetStreamKind:
			others = true
		default:
			replicated++
			if replicated <= maxStaying {
				lines = append(lines, fmt.Sprintf("%s has %d replicas, and the shared store %q takes none. To move "+
					"it, run `nats stream edit %s --replicas 1` as a user of that account first",
					held, held.replicas, q.To, shellword.Quote(held.name.Stream)))
			}
		}
	}
	if replicated > maxStaying {
		lines = append(lines, "further streams with several replicas")
	}
	if others {
		lines = append(lines, fmt.Sprintf("NATS Streaming, deployments and the cluster's metadata cannot be in the "+
			"shared store %q. They can move only to a local store", q.To))
	}
	return lines
}
