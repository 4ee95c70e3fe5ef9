package meta

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/sdk/storage"
)

const identityKey = "meta-identity"

// identity is this server's place in a cluster. Once it has metadata, only [Cluster.Rejoin] changes its cluster ID.
type identity struct {
	Server  string `json:"server"`
	Cluster ID     `json:"cluster_id,omitzero"`
	// Founders is set if this server is one of them.
	Founders []consensus.Member `json:"founders,omitempty"`
	// Bringing are the founders that had streams. It is set with Founders.
	Bringing []string `json:"bringing,omitempty"`
	// Observer is set if the cluster is that of this server's hub.
	Observer bool `json:"observer,omitempty"`
	// Promise is the only proposal that a server without a cluster ID may take part in.
	Promise proposal `json:"promise,omitzero"`
	// Moves rises when the replica moves to another store. The copy with the highest number is the current one.
	Moves int `json:"moves,omitempty"`
	// Next is the cluster that the server joins as a new member at its next start.
	Next ID `json:"next,omitzero"`
}

// proposal is a cluster that a server would like to found. The first founder is the proposer.
type proposal struct {
	Cluster  ID                 `json:"cluster_id"`
	Founders []consensus.Member `json:"founders"`
	Bringing []string           `json:"bringing,omitempty"`
}

func (c *Cluster) loadIdentity(ctx context.Context) error {
	documents, err := readDocuments(ctx, c.reader, identityKey)
	if errors.As(err, new(*storage.DamageError)) {
		c.log.Error("The server's cluster ID is damaged, and will be taken from the other servers", "error", err)
		return nil
	}
	if err == nil && len(documents) > 0 {
		err = json.Unmarshal(documents[0].Value, &c.identity)
	}
	if err != nil {
		return fmt.Errorf("reading the server's cluster ID: %w", err)
	}
	if err := c.identity.checkName(c.name); err != nil {
		return err
	}
	c.classifyPeersLocked() // nothing else runs yet
	return c.finishRejoin(ctx)
}

func (id *identity) checkName(server string) error {
	if id.Server == "" || id.Server == server {
		return nil
	}
	return fmt.Errorf("the store directory belongs to server %q of a JetStream cluster, but server_name is %q: "+
		"restore that name, or give this server an empty directory", id.Server, server)
}

// CheckName returns the error of [Open] for a store that belongs to a server with another name. It passes a store whose
// identity cannot be read.
func CheckName(ctx context.Context, s storage.Store, server string) error {
	var id identity
	documents, _ := readDocuments(ctx, s, identityKey)
	if len(documents) > 0 {
		_ = json.Unmarshal(documents[0].Value, &id) // the name then stays empty
	}
	return id.checkName(server)
}

// saveIdentity stores the identity durably, and then uses it. The caller holds bootstrap.mu.
func (c *Cluster) saveIdentity(ctx context.Context, id identity) error {
	id.Server = c.name
	value, _ := json.Marshal(id) // it holds nothing that fails to encode
	session, opening := c.store.Session()
	batch := &storage.Batch{Epoch: opening.Epoch, Number: 1, Ops: []storage.Op{put(identityKey, value)}}
	err := submit(ctx, session.Submit, batch)
	if _, closing := session.Close(ctx); err != nil || closing != nil {
		return fmt.Errorf("storing the server's cluster ID: %w", errors.Join(err, closing))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.identity = id
	if id.Cluster != (ID{}) {
		c.peers[c.name].Topology = nil
	}
	c.classifyPeersLocked()
	return nil
}
