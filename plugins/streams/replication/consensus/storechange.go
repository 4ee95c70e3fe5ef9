package consensus

import (
	"fmt"

	"github.com/trellismq/trellis/sdk/storage"
)

// A closed replica may be copied to another store of its server, with its log and documents. If the copy is complete
// and the original is never opened again, it has lost nothing, and stays the same member.

// StoredAs returns the prefix of the keys of a group's documents, and the ID of its log.
func StoredAs(id GroupID) (prefix string, log storage.LogID) {
	copy(log[:], id[:])
	log[len(id)] = raftLogNumber
	return documentPrefix + id.String() + "/", log
}

// ChangeStore adapts one of a group's documents for the store with an incarnation.
func ChangeStore(d *storage.Document, id GroupID, incarnation uint64) error {
	if string(d.Key) != documentPrefix+id.String()+"/vote" {
		return nil
	}
	v, err := decodeVote(d.Value)
	if err != nil {
		return fmt.Errorf("document %q: %w", d.Key, err)
	}
	v.storeIncarnation = incarnation
	d.Value = v.encode()
	return nil
}

// ExpectAgain is Expect for one open group that is about to be closed and opened again.
func (n *Node) ExpectAgain(id GroupID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.expected == nil {
		n.expected = make(map[GroupID]bool)
	}
	n.expected[id] = true
}
