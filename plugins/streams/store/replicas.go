package store

import (
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// A shared store takes no replicas. If it is the default store, replicated streams go to a local one.

// chooseReplicaStore returns that store, or "" if none is suitable. It is the one that the configuration names as
// replicated, or else the first local one, or else the implicit one. Only the first may lower the encryption.
func (p *Plan) chooseReplicaStore(shared *Planned) string {
	if p.namesReplicated {
		return p.Of(Replicated)
	}
	const needed = storage.Local | storage.Persistent
	suitable := func(s *Planned) bool {
		return s.Driver.Describe().Capabilities&needed == needed && (s.Master != nil || shared.Master == nil)
	}
	for i := range p.Stores {
		if suitable(&p.Stores[i]) {
			return p.Stores[i].Name
		}
	}
	if p.implicit != nil && p.dir != "" && suitable(p.implicit) {
		return Implicit
	}
	return ""
}

// localOf returns the store of a role, or the local one that stands in for it if it is shared, or "".
func (p *Plan) localOf(r Role) string {
	planned := p.find(p.Of(r))
	switch {
	case planned == nil || !planned.shared:
		return p.Of(r)
	case r == Default:
		return p.chooseReplicaStore(planned)
	}
	return ""
}

// LocalNameOf is NameOf for data that cannot be in a shared store. If the role's store is one, it returns the store
// that stands in for it, or "". Internal use: only the server's replication needs it.
func (s *Stores) LocalNameOf(r Role) string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.plan.localOf(r)
}

// reportReplicaStore logs where replicated streams go, if that is not the default store.
func (s *Stores) reportReplicaStore() {
	switch shared, local := s.plan.Of(Default), s.plan.localOf(Default); {
	case local == shared:
	case local == "":
		s.log.Warn(fmt.Sprintf("The default store %q is shared, and no local store is suitable, so streams with "+
			"several replicas cannot be created. Name a local store as `replicated`", shared))
	default:
		s.log.Info(fmt.Sprintf("The default store %q is shared, so new streams with several replicas go to store %q",
			shared, local))
	}
}
