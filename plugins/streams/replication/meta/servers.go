package meta

import (
	"reflect"
	"slices"
)

// The leader's decisions about servers.

// registerServers records the servers that have joined or changed, and raises the format level when all know a new one.
func (s *step) registerServers() error {
	lowest := s.knownLevel
	for name, p := range s.peers {
		record := s.servers[name]
		known := s.member(name) != nil && reflect.DeepEqual(record.ServerInfo, p.Info)
		if !p.member || known || p.Info.Level < s.level || record.bars(&p.status) {
			continue
		}
		s.put(serverPrefix+name, serverRecord{ServerInfo: p.Info})
		lowest = min(lowest, p.Info.Level)
		if s.member(name) == nil {
			s.note("A server has joined the JetStream cluster", "server", name)
		}
	}
	for _, record := range s.servers {
		if !record.Removed {
			lowest = min(lowest, record.Level)
		}
	}
	if lowest > max(s.level, lastOptionalLevel) {
		s.level = lowest
		s.note("All servers know a new format, so older versions can no longer join", "level", lowest)
	}
	return nil
}

func (s *step) removeServer(name string) error {
	dead := !s.online(name)
	givesUpStreams := dead && s.isRemovedWithStreams(name)
	if s.member(name) == nil && !givesUpStreams {
		return ErrUnknownServer
	}
	if !s.hasMajorityWithout(name) {
		return ErrNoMajority
	}
	record := serverRecord{ServerInfo: s.servers[name].ServerInfo, Removed: true}
	record.Removal = removal{Revision: s.revision, Dead: dead}
	if p := s.peers[name]; p != nil {
		record.Removal.Start = p.Start
	}
	s.put(serverPrefix+name, record)
	s.note("A server was removed from the JetStream cluster", "server", name)
	for _, a := range s.streams {
		if !dead && a.soleHolder() == name {
			s.note("A stream stays offline, because its only copy is on the removed server",
				"account", a.Account, "stream", a.Name, "server", name)
		}
	}
	return nil
}

// hasMajorityWithout reports whether more than half of the other voters are online. Otherwise the meta group could
// commit nothing once the server has left it.
func (s *step) hasMajorityWithout(server string) bool {
	voters, online := 0, 0
	for name := range s.servers {
		member := s.member(name)
		votes := member != nil && !member.Observer
		if name == server || !votes {
			continue
		}
		voters++
		if s.online(name) {
			online++
		}
	}
	return online > voters/2
}

// evacuate moves streams off a server. A stream without a replacement goes on with fewer members, unless it has no
// other.
func (s *step) evacuate(name string) error {
	if s.member(name) == nil {
		return ErrUnknownServer
	}
	for _, old := range s.streams {
		if slices.Contains(old.Members, name) && old.SharedStore == "" && !s.full() {
			s.refill(old, without(old.Members, name), name)
		}
	}
	return nil
}

// endEvacuations lets an evacuated server get its streams back if it joins again after its removal.
func (s *step) endEvacuations() error {
	for _, old := range s.streams {
		if old.Evacuated != "" && s.member(old.Evacuated) == nil && !s.full() {
			a := old.clone()
			a.Evacuated = ""
			s.putAssignment(a)
		}
	}
	return nil
}

// replaceRemoved gives streams new members in place of removed servers, if another server has a copy.
func (s *step) replaceRemoved() error {
	for _, old := range s.streams {
		if old.Deleted || old.SharedStore != "" || old.Restarting || s.full() {
			continue
		}
		removed := func(name string) bool { return s.member(name) == nil }
		if len(old.Members) >= old.Replicas && !slices.ContainsFunc(old.Members, removed) {
			continue
		}
		if len(slices.DeleteFunc(old.Holders(), removed)) > 0 {
			s.refill(old, slices.DeleteFunc(slices.Clone(old.Members), removed), old.Evacuated)
		}
	}
	return nil
}

// refill adds as many servers to keep as the stream wants and can get, other than the one to avoid.
func (s *step) refill(old *Assignment, keep []string, avoid string) {
	members, spec := keep, old.Spec
	for ; spec.Replicas > len(keep); spec.Replicas-- {
		found, err := s.choose(selection{spec: &spec, cluster: old.Cluster, keep: keep, avoid: []string{avoid}})
		if err == nil {
			members = found
			break
		}
	}
	if len(members) == 0 || sameServers(members, old.Members) {
		return
	}
	a := old.clone()
	a.Evacuated = ""
	if len(members) < a.Replicas {
		a.Evacuated = avoid
	}
	a.setMembers(old, members, false, s.now)
	s.putAssignment(a)
	s.placed++
}
