package meta

import (
	"context"
	"slices"
	"strings"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
)

// The removal of a dead server gives up the streams that it held alone, or with other dead and removed servers. Each
// keeps its ID, and with that its consumers and its high-water mark, and starts empty on another server. A dead server
// is not told to delete its copy: if it returns, that may be the only one with the old messages.

// soleHolder returns the only server that holds a stream in its own store, or "".
func (a *Assignment) soleHolder() string {
	if a.Deleted || a.SharedStore != "" || len(a.Members) != 1 || len(a.Leaving) > 0 {
		return ""
	}
	return a.Members[0]
}

// holdsAlone reports whether a server has the only copy of a stream.
func (s *state) holdsAlone(server string) bool {
	for _, a := range s.streams {
		if a.soleHolder() == server {
			return true
		}
	}
	return false
}

// isRemovedWithStreams reports whether a server was removed, but the streams that it holds alone were not given up.
func (s *state) isRemovedWithStreams(server string) bool {
	record := s.servers[server]
	return record != nil && record.Removed && !record.Removal.Dead && s.holdsAlone(server)
}

// RemovedWithStreams returns the servers that were removed while they ran, and still have the only copy of a stream.
// Removing one of them again, once it is offline, gives those copies up.
func (c *Cluster) RemovedWithStreams() (servers []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name := range c.state.servers {
		if c.state.isRemovedWithStreams(name) {
			servers = append(servers, name)
		}
	}
	return servers
}

// isGivenUp reports whether all copies of a stream are on servers that were dead at their removal, and still are.
func (s *step) isGivenUp(a *Assignment) bool {
	mayServe := func(server string) bool {
		record := s.servers[server]
		return record == nil || !record.Removal.Dead || s.online(server)
	}
	holders := a.Holders()
	return !a.Deleted && a.SharedStore == "" && len(holders) > 0 && !slices.ContainsFunc(holders, mayServe)
}

// restartLost gives the streams of dead, removed servers a new member. One for which no server is suitable stays
// assigned as it is. replaceRemoved adds the other replicas once the stream has started.
func (s *step) restartLost() error {
	for _, old := range s.streams {
		if !s.isGivenUp(old) || s.full() {
			continue
		}
		spec := old.Spec
		spec.Replicas = 1
		if old.EntersSharedStore() { // it restarts in a local store, and moves from there
			spec.Store = ""
		}
		members, err := s.choose(selection{spec: &spec, cluster: old.Cluster})
		if err == nil {
			s.restartOn(old, members[0])
		}
	}
	return nil
}

func (s *step) restartOn(old *Assignment, server string) {
	dead := old.Holders()
	a := old.clone()
	a.Members = []string{server}
	a.Leaving = nil
	a.Founders = []consensus.Member{s.servers[server].member(&a.Spec)}
	a.Retired = nil
	a.Lineage++
	a.Change = nil
	if a.EntersSharedStore() {
		a.resetTurn()
	} else {
		a.StoreMove = nil
	}
	a.Restarting = true
	a.Abandoned = append(a.Abandoned, dead...)
	for _, name := range dead {
		delete(a.Released, name) // which would prove that its copy is an old one
	}
	s.putAssignment(a)
	s.placed++
	s.note("A stream restarts empty, because its only copy was on a removed server",
		"account", a.Account, "stream", a.Name, "removed", strings.Join(dead, ", "), "server", server)
}

// keepsAbandoned reports whether a server may have an abandoned copy of a stream, which a replica would overwrite.
func (s *state) keepsAbandoned(server string, spec *Spec) bool {
	a := s.accounts[spec.Account][spec.Name]
	return a != nil && slices.Contains(a.Abandoned, server)
}

// SettleRestart reports that this server has done its part in the restart of a stream. A member has started the
// stream, and a server in [Assignment.Abandoned] has no copy of it.
func (c *Cluster) SettleRestart(ctx context.Context, id ID) error {
	_, err := c.ask(ctx, request{Op: opSettleRestart, ID: id})
	return err
}

// AwaitsRestartOn reports whether a server has yet to call [Cluster.SettleRestart].
func (a *Assignment) AwaitsRestartOn(server string) bool {
	starts := a.Restarting && slices.Contains(a.Members, server)
	return !a.Deleted && (starts || slices.Contains(a.Abandoned, server))
}

func (s *step) settleRestart(server string, id ID) {
	old := s.streams[id]
	if old == nil || !old.AwaitsRestartOn(server) {
		return
	}
	a := old.clone()
	a.Abandoned = without(a.Abandoned, server)
	if slices.Contains(a.Members, server) {
		a.Restarting = false
	}
	s.putAssignment(a)
}
