package serverbackup

import (
	"bytes"
	"context"

	"github.com/trellismq/trellis/sdk/storage"
)

// filter lists only some logs and documents of a store. It keeps pages full, because a short page ends a listing.
type filter struct {
	storage.Reader
	keepsLog      func(storage.LogID) bool
	keepsDocument func(key []byte) bool
}

// minPage is the least number of entries that a filter asks for.
const minPage = 256

// Logs implements storage.Reader.
func (f filter) Logs(ctx context.Context, from storage.LogID, n int) (kept []storage.LogInfo, _ error) {
	for size := max(n, minPage); len(kept) < n; {
		page, err := f.Reader.Logs(ctx, from, size)
		if err != nil {
			return nil, err
		}
		for _, l := range page {
			from = l.ID.Next()
			if f.keepsLog(l.ID) {
				kept = append(kept, l)
			}
		}
		if len(page) < size || from == (storage.LogID{}) {
			break
		}
	}
	return kept[:min(n, len(kept))], nil
}

// Documents implements storage.Reader.
func (f filter) Documents(ctx context.Context, from, to []byte, n int) (kept []storage.Document, _ error) {
	for size := max(n, minPage); len(kept) < n; {
		page, err := f.Reader.Documents(ctx, from, to, size)
		if err != nil {
			return nil, err
		}
		for _, d := range page {
			from = append(bytes.Clone(d.Key), 0)
			if f.keepsDocument(d.Key) {
				kept = append(kept, d)
			}
		}
		if len(page) < size {
			break
		}
	}
	return kept[:min(n, len(kept))], nil
}
