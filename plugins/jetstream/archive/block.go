package archive

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/plugins/migration/natsstore"
)

// block yields the records of a block file.
func (f *files) block(rest []byte) error {
	for len(rest) > 0 {
		r, err := natsstore.ParseRecord(rest)
		if errors.Is(err, natsstore.ErrShortRecord) {
			return ErrTruncated
		}
		if err != nil {
			return fmt.Errorf("%w: %w", ErrMalformed, err)
		}
		item := &Item{Kind: Removal, Seq: r.Seq, Time: r.Time}
		if r.Kind == natsstore.Message {
			item.Kind, item.Name, item.Header, item.Payload = Message, string(r.Subject), r.Header, r.Payload
		}
		if err := f.hand(item); err != nil {
			return err
		}
		rest = rest[r.Size:]
	}
	return nil
}
