// Package registry stores everything of a NATS Streaming server but its messages: its identity, clients, subscriptions
// and, in a cluster, the list of channels.
//
// The registry is a stream of the engine that keeps one message per subject, so it works on every storage driver and
// replicates like a channel. A subject is a key, and a message is the whole current record:
//
//	info              the cluster ID and subjects; written last by an import
//	node              the local node of a cluster, in a registry that is not replicated
//	nodes             the nodes that a cluster should have
//	client.<hash>     a client
//	channel.<hash>    a channel of a cluster
//	bridge.<hash>     a bridged channel of a cluster; release 0.11 ignores it, like any unknown key
//	group.<number>    a subscription or queue group, with its position and unacknowledged messages
//
// A record begins with its format number. Its fields follow in the order of their Go type: numbers as unsigned varints,
// and strings and lists preceded by their length. Sequence lists are pairs of a gap and a run length.
package registry
