package config

import (
	"strings"

	"github.com/trellismq/trellis/sdk/option"
)

// StreamingCluster holds the clustering options of NATS Streaming that have an effect.
type StreamingCluster struct {
	NodeID    string
	Bootstrap bool
	Peers     []string
	// AllowAddRemoveNode enables the requests that add and remove nodes.
	AllowAddRemoveNode bool
}

var streamingClusterSchema = lenientSchema([]option.Binding[*StreamingCluster]{
	option.Into(streamingText("node_id").Flag(groupStreamingCluster, "id", "cluster_node_id").
		Doc("ID of this node in the cluster."),
		func(c *StreamingCluster) *string { return &c.NodeID }),
	option.Into(streamingSwitch("bootstrap").Flag(groupStreamingCluster, "", "cluster_bootstrap").
		Doc("Without stored state, start a cluster of one node that others join."),
		func(c *StreamingCluster) *bool { return &c.Bootstrap }),
	option.Into(option.Texts("peers").Otherwise(expecting("list")).
		Check(func(n *option.Node, peers []string) {
			for _, peer := range peers {
				if strings.Contains(peer, ",") {
					n.Warnf("peer %q contains a comma, but is taken as one node ID", peer)
				}
			}
		}).
		Doc("IDs of the nodes that form a new cluster."),
		func(c *StreamingCluster) *[]string { return &c.Peers }),
	option.Into(streamingSwitch("allow_add_remove_node").
		Flag(groupStreamingCluster, "", "cluster_allow_add_remove_node").
		Doc("Answer the requests that add and remove nodes."),
		func(c *StreamingCluster) *bool { return &c.AllowAddRemoveNode }),
	unused[*StreamingCluster](streamingDuration("raft_heartbeat_timeout")),
	unused[*StreamingCluster](streamingText("log_path").Flag(groupStreamingCluster, "dir", "cluster_log_path")),
	unused[*StreamingCluster](streamingNumber("log_cache_size").
		Flag(groupStreamingCluster, "count", "cluster_log_cache_size")),
	unused[*StreamingCluster](streamingNumber("log_snapshots").
		Flag(groupStreamingCluster, "count", "cluster_log_snapshots")),
	unused[*StreamingCluster](streamingNumber("trailing_logs").
		Flag(groupStreamingCluster, "count", "cluster_trailing_logs")),
	unused[*StreamingCluster](streamingSwitch("sync").Flag(groupStreamingCluster, "", "cluster_sync")),
	unused[*StreamingCluster](streamingSwitch("raft_logging").Flag(groupStreamingCluster, "", "cluster_raft_logging")),
	unused[*StreamingCluster](streamingSwitch("proceed_on_restore_failure").
		Flag(groupStreamingCluster, "", "cluster_proceed_on_restore_failure")),
	unused[*StreamingCluster](streamingDuration("raft_election_timeout")),
	unused[*StreamingCluster](streamingDuration("raft_lease_timeout")),
	unused[*StreamingCluster](streamingDuration("raft_commit_timeout")),
	unused[*StreamingCluster](streamingSwitch("bolt_free_list_sync")),
	unused[*StreamingCluster](streamingSwitch("bolt_free_list_map")),
	unused[*StreamingCluster](streamingSwitch("nodes_connections")),
})
