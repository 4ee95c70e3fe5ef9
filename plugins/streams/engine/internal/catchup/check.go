package catchup

import (
	"context"

	"github.com/trellismq/trellis/internal/base/varint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// Check is what replicas remember of a stream's check document. The document's value is Erasures and Limits as varints,
// optionally followed by a summary of the stream's state.
type Check struct {
	Revision uint64         // the document's; 0: there is none
	Erasures uint64         // write batches that have erased messages
	Limits   storage.Limits // the smallest that any replica has announced
}

// Value returns the value of the document, without a summary.
func (c *Check) Value() []byte { return appendLimits(appendUints(nil, c.Erasures), c.Limits) }

// DecodeCheck decodes a check document. The summary may be empty.
func DecodeCheck(d *storage.Document) (c Check, summary []byte, err error) {
	in := varint.NewReader(d.Value)
	c = Check{d.Revision, in.Uint(), readLimits(&in)}
	if in.Failed() {
		return Check{}, nil, ErrMalformed
	}
	return c, in.Rest(), nil
}

// LoadCheck reads a stream's check document.
func LoadCheck(ctx context.Context, store storage.Reader, id layout.StreamID) (Check, error) {
	d, err := storeio.Document(ctx, store, id.CheckKey())
	if d == nil {
		return Check{}, err
	}
	c, _, err := DecodeCheck(d)
	return c, err
}

func limitFields(l *storage.Limits) [7]*int {
	return [...]*int{&l.Batch, &l.Record, &l.Subject, &l.Header, &l.Document, &l.Key, &l.Ops}
}

// Smallest returns the limits within both a and b. It keeps the label limit of a, since labels are not replicated.
func Smallest(a, b storage.Limits) storage.Limits {
	other := limitFields(&b)
	for i, field := range limitFields(&a) {
		if limit := *other[i]; *field == 0 || limit != 0 && limit < *field {
			*field = limit
		}
	}
	return a
}

// maxLimit stands for any larger limit, so that a limit fits an int everywhere.
const maxLimit = 1<<31 - 1

func appendLimits(b []byte, l storage.Limits) []byte {
	for _, field := range limitFields(&l) {
		b = appendUints(b, uint64(*field))
	}
	return b
}

func readLimits(in *varint.Reader) (l storage.Limits) {
	for _, field := range limitFields(&l) {
		*field = int(min(in.Uint(), maxLimit))
	}
	return l
}

// AnnounceLimits sends the limits of the local store to the leader.
func AnnounceLimits(ctx context.Context, leader Call, limits storage.Limits) error {
	_, err := leader(ctx, (&request{kind: tellLimits, limits: limits}).encode())
	return err
}
