package server

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/trellismq/trellis/plugins/streaming/internal/cluster"
	"github.com/trellismq/trellis/plugins/streaming/monitoring"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/replication/meta"
)

// startNode makes the server a node of a cluster.
func (s *Server) startNode(ctx context.Context, e *engine.Engine) error {
	o := &s.options
	network := o.network("_STAN.raft." + o.ClusterID + ".link.")
	node, err := cluster.Start(ctx, cluster.Options{
		Membership: *o.Cluster, ClusterID: o.ClusterID, Network: network, Engine: e, Store: s.storeConfig(), Log: o.Log,
		Serve: s.lead, OnChannelLead: s.wakeChannel, OnStop: s.fail, Bridged: slices.Collect(maps.Keys(o.Bridge)),
	})
	if err != nil {
		return err
	}
	s.onShutdown(node.Close)
	s.setState(monitoring.Clustered)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.node = node
	return nil
}

// Node returns nil unless the server is a node of a cluster.
func (s *Server) Node() *cluster.Node {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.node
}

// Rescue is [cluster.Node.Rescue].
func (s *Server) Rescue(ctx context.Context, apply bool) ([]meta.Rescue, error) {
	node := s.Node()
	if node == nil {
		return nil, errors.New("NATS Streaming is not clustered on this server")
	}
	return node.Rescue(ctx, apply)
}

// lead serves clients until the leadership ends.
func (s *Server) lead(ctx context.Context, node *cluster.Node) error {
	if err := s.serve(ctx, node, func(context.Context) error { return s.ctx.Err() }); err != nil {
		return err
	}
	s.options.Log.Info("Streaming Server is ready")
	<-ctx.Done()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout)
	defer cancel()
	return s.stopService(ctx)
}

// wakeChannel makes a channel deliver the messages that were committed while another node led it.
func (s *Server) wakeChannel(name string) {
	s.mu.Lock()
	svc := s.service
	s.mu.Unlock()
	if svc != nil {
		go svc.whileServing(func() { // the lock's holder may be waiting for the caller
			if entry := svc.channels[name]; entry != nil {
				entry.Wake()
			}
		})
	}
}
