package meta

import (
	"context"
	"slices"
)

// Place gives a stream a new specification and, by preference, the given servers. Unlike Update, it can scale and move
// at once, which an imported stream needs to get back to where it was. It fails with [ErrUnknownServer] until all of
// those servers are online members.
func (c *Cluster) Place(ctx context.Context, id ID, spec Spec, servers []string) (*Assignment, error) {
	return c.ask(ctx, request{Op: opPlace, ID: id, Spec: spec, List: servers})
}

func (s *step) place(id ID, spec Spec, servers []string) (*Assignment, error) {
	old, err := s.live(id)
	switch {
	case err != nil:
		return nil, err
	case old.SharedStore != "" || old.EntersSharedStore():
		return nil, ErrSharedStore
	case old.Change != nil:
		return nil, ErrChangeInProgress
	case slices.ContainsFunc(servers, func(name string) bool { return s.member(name) == nil || !s.online(name) }):
		return nil, ErrUnknownServer
	}
	if _, err := s.check(&spec, id); err != nil {
		return nil, err
	}
	a := old.withSpec(&spec)
	keep := without(old.Members, without(old.Members, servers...)...)
	members, err := s.choose(selection{spec: &spec, cluster: old.Cluster, keep: keep, prefer: servers})
	if err != nil {
		return nil, err
	}
	a.setMembers(old, members, len(without(old.Members, members...)) > 0, s.now)
	return a, s.putSpec(a)
}
