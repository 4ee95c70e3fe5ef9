package consensus

import (
	"context"

	"github.com/trellismq/trellis/sdk/storage"
)

// StoredLineage returns the lineage of a group's Raft state in a store, and whether the store has a readable one.
func StoredLineage(ctx context.Context, store storage.Reader, id GroupID) (lineage uint64, found bool, err error) {
	v, _, err := readDocument(ctx, store, []byte(documentPrefix+id.String()+"/vote"), decodeVote)
	if v == nil || err != nil {
		return 0, false, err
	}
	return v.lineage, true, nil
}
