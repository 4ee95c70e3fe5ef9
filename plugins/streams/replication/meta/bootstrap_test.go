package meta

import (
	"context"
	"fmt"
	"log/slog"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/replication/consensus"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/test/kit/enginetest"
)

// A write whose wait has ended may still reach the disk, and the proposer then has that cluster ID after a restart.
func TestProposalStaysAliveIfItMayHaveBeenStored(t *testing.T) {
	t.Parallel()
	log := slog.New(slog.DiscardHandler)
	files := enginetest.OpenStore(t, file.Driver{}, fmt.Sprintf(`{"dir": %q}`, t.TempDir()), log)
	t.Cleanup(func() { _, _ = files.Close(context.Background()) })
	b := &bootstrap{Cluster: &Cluster{name: "a", store: files.Store, log: log, peers: map[string]*peer{"a": {}}}}
	p := proposal{Cluster: ID{1}, Founders: []consensus.Member{{Server: "a", Incarnation: 1}}}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	t.Log("proposing:", b.propose(ended, p)) // it succeeds if the write is fast
	answer, err := b.handleProposal(t.Context(), "b", []byte(p.Cluster.String()))
	if err != nil || string(answer) != proposalAlive {
		t.Fatalf("the proposal is %s, %v", answer, err)
	}
	if b.accepted != nil {
		err = b.found(t.Context())
	}
	if err != nil || b.ID() != p.Cluster {
		t.Errorf("after another attempt the cluster ID is %v, %v", b.ID(), err)
	}
}
