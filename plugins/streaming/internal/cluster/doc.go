// Package cluster replicates the streams of a NATS Streaming server.
//
// The registry and each channel are replication groups of their own, with the same nodes. The leader of the registry is
// the leader of the cluster: it alone serves clients, and the other nodes hand it the leadership of every channel that
// they win. Since positions refer only to committed messages, no change needs to be atomic across groups.
//
// The registry lists the nodes and the channels. Each node passes that list to the replication controller, which keeps
// its replicas. A stream that is not replicated holds the node's ID and the founding of its cluster.
//
// The nodes talk through a transport of their own, on the subjects _STAN.raft.<cluster ID>.link.*, so a cluster needs
// neither JetStream nor a system account, and works over an external NATS server.
package cluster
