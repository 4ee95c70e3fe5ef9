package replypath

import "github.com/trellismq/trellis/internal/base/accounthash"

// A prefix is "_GR_.<cluster>.<server>.".
const (
	gatewayReply = "_GR_."
	hashSize     = 6
	serverHashAt = len(gatewayReply) + hashSize + 1
	// PrefixLen is the length of every prefix.
	PrefixLen = serverHashAt + hashSize + 1
)

// ImportPrefix begins the reply subjects that lead back through a service import.
const ImportPrefix = "_R_."

// EntryPrefix leads back to the entry server of a leaf cluster, over the route that the request came on.
const EntryPrefix = gatewayReply + "_leaf_._entry."

// Hash returns the hash of a cluster name or server ID in a prefix.
func Hash(name string) string { return accounthash.Of(name)[:hashSize] }

// Prefix returns the prefix of the replies that lead to a server.
func Prefix(cluster, serverID string) []byte {
	return []byte(gatewayReply + Hash(cluster) + "." + Hash(serverID) + ".")
}

// HasPrefix reports whether a subject has a prefix.
func HasPrefix(name []byte) bool {
	return len(name) > PrefixLen && string(name[:len(gatewayReply)]) == gatewayReply
}

// ClusterHash returns the part of a prefix that names the cluster.
func ClusterHash(prefix []byte) []byte { return prefix[len(gatewayReply):][:hashSize] }

// ServerHash returns the part of a prefix that names the server.
func ServerHash(prefix []byte) []byte { return prefix[serverHashAt:][:hashSize] }
