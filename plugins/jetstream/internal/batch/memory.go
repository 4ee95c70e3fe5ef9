package batch

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// maxAtomicBytes bounds one atomic batch, which a store writes at once.
const maxAtomicBytes = 256 << 20

// chargeLocked counts the bytes that a batch has grown by. If they do not fit, it abandons the batch.
func (s *AtomicSet) chargeLocked(b *Atomic, bytes int) error {
	memory := s.Env.Memory()
	fits := memory.AddBatch(int64(bytes))
	var cause string
	switch {
	case b.bytes > maxAtomicBytes:
		cause = fmt.Sprintf("the atomic batch exceeds %d bytes", maxAtomicBytes)
	case !fits:
		cause = fmt.Sprintf("the atomic batch has %d bytes, and budgets.server_memory leaves %d for all open ones",
			b.bytes, memory.BatchLimit())
	default:
		return nil
	}
	err := *api.ErrInsufficientResources
	err.Description += ": " + cause
	s.abandonLocked(b, reasonLarge)
	s.refused.add(b.id, &err)
	return &err
}

// refusals are the latest batches of a stream that were abandoned for their size, oldest first. Clients often ask for a
// response only to the first and the last message, so the last must still get the cause.
type refusals []refusal

type refusal struct {
	id  string
	err error
}

func (r *refusals) add(id string, err error) {
	if len(*r) == defaultAtomicPerStream {
		*r = slices.Delete(*r, 0, 1)
	}
	*r = append(*r, refusal{id, err})
}

func (r *refusals) forget(id string) {
	*r = slices.DeleteFunc(*r, func(old refusal) bool { return old.id == id })
}

// errorOf returns the error for a later message of a batch that is not open.
func (r *refusals) errorOf(id string) error {
	for _, old := range *r {
		if old.id == id {
			return old.err
		}
	}
	return api.ErrAtomicPublishIncompleteBatch
}
