package server

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/streaming/monitoring"
)

// Status summarizes the server.
func (s *Server) Status() monitoring.Status {
	t := &s.traffic
	s.mu.Lock()
	status := monitoring.Status{
		ClusterID: s.options.ClusterID, ServerID: s.id, State: s.state, StoreType: s.options.StoreType, Start: s.started,
		InMessages: t.InMessages.Load(), InBytes: t.InBytes.Load(),
		OutMessages: t.OutMessages.Load(), OutBytes: t.OutBytes.Load(),
	}
	node := s.node
	status.Ready = s.service != nil
	s.mu.Unlock()
	if status.State == monitoring.FTStandby {
		status.ClusterID = ""
	}
	if node != nil {
		status.Role, status.NodeID, status.StoreType = node.Role(), node.ID(), "RAFT_"+status.StoreType
	}
	s.inspect(func(svc *service) {
		status.Clients, status.Channels = len(svc.clients), len(svc.channels)
		for _, entry := range svc.channels {
			state := entry.Log().State()
			status.Subscriptions += entry.Count()
			status.Messages += state.Messages
			status.Bytes += state.Bytes
		}
	})
	return status
}

// Clients lists the clients by ID, with their subscriptions if asked.
func (s *Server) Clients(subscriptions bool) (list []monitoring.ClientStatus) {
	s.inspect(func(svc *service) {
		for _, c := range svc.clients {
			status := monitoring.ClientStatus{ID: c.ID, HeartbeatInbox: c.HeartbeatInbox, Count: len(c.subscriptions)}
			if subscriptions && len(c.subscriptions) > 0 {
				status.Subscriptions = make(map[string][]monitoring.SubscriptionStatus)
				for _, sub := range c.subscriptions {
					name := sub.Channel().Name()
					status.Subscriptions[name] = append(status.Subscriptions[name], sub.Status())
				}
			}
			list = append(list, status)
		}
	})
	slices.SortFunc(list, func(a, b monitoring.ClientStatus) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// Channels lists the channels by name, with their subscriptions if asked.
func (s *Server) Channels(subscriptions bool) (list []monitoring.ChannelStatus) {
	var entries []*channelEntry
	s.inspect(func(svc *service) { entries = slices.Collect(maps.Values(svc.channels)) })
	for _, entry := range entries {
		state := entry.Log().State()
		status := monitoring.ChannelStatus{
			Name: entry.Name(), Messages: state.Messages, Bytes: state.Bytes, LastSequence: state.Last, Count: entry.Count(),
		}
		if state.Last > 0 {
			status.FirstSequence = state.First
		}
		if subscriptions {
			status.Subscriptions = entry.Subscriptions()
		}
		list = append(list, status)
	}
	slices.SortFunc(list, func(a, b monitoring.ChannelStatus) int { return cmp.Compare(a.Name, b.Name) })
	return list
}

// inspect calls f with the locked service. A follower loads one from its replicas. Without a store f is not called.
func (s *Server) inspect(f func(*service)) {
	s.mu.Lock()
	svc, follower := s.service, s.node
	s.mu.Unlock()
	if svc == nil && follower != nil && follower.Registry() != nil {
		ctx, cancel := context.WithTimeout(s.ctx, storeTimeout)
		defer cancel()
		svc, _ = loadService(ctx, &s.options, follower, &s.traffic) // it fails while the node is catching up
	}
	if svc != nil {
		svc.mu.Lock()
		defer svc.mu.Unlock()
		f(svc)
	}
}
