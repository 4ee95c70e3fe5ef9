// Package consensus runs many Raft groups on one server. It is the only importer of hashicorp/raft, and knows no
// streams: a group replicates storage batches, and a Machine gives them meaning.
package consensus
