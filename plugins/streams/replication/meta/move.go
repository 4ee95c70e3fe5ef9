package meta

import (
	"context"
	"errors"
	"slices"
)

// Move is ReplacePeer with two differences. Without a server, it chooses the replica to move. And if the stream's
// cluster has no replacement, it moves the whole stream to another cluster that its placement allows.
func (c *Cluster) Move(ctx context.Context, id ID, server string, tags ...string) (*Assignment, error) {
	return c.ask(ctx, request{Op: opMove, ID: id, Name: server, List: tags})
}

func (s *step) move(id ID, server string, tags []string) (*Assignment, error) {
	old, err := s.live(id)
	if err != nil {
		return nil, err
	}
	if server == "" {
		server = s.firstToLeave(old.Members, tags)
	}
	a, err := s.replacePeer(id, server, tags)
	if placement := new(PlacementError); !errors.As(err, &placement) {
		return a, err
	}
	members, cluster, elsewhere := s.chooseCluster(selection{
		spec: &old.Spec, cluster: old.Cluster, avoid: old.Members, tags: tags,
	})
	if elsewhere != nil {
		return nil, err
	}
	a = old.clone()
	a.Cluster = cluster
	a.setMembers(old, members, true, s.now)
	s.putAssignment(a)
	return a, nil
}

// firstToLeave returns a member that lacks the tags, or else the oldest one. Repeated moves thus replace all members.
func (s *step) firstToLeave(members, tags []string) string {
	i := slices.IndexFunc(members, func(name string) bool {
		record := s.member(name)
		return record == nil || !matchesTags(&record.ServerInfo, tags, new(PlacementError))
	})
	return members[max(i, 0)]
}
