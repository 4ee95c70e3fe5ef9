package store

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/storage/readonly"
)

// envelopeKey is the document in which a sealed store keeps its secrets.
var envelopeKey = []byte("trellis.seal")

// Errors of opening a store whose encryption does not match the configuration.
var (
	// ErrSealed means that the store is sealed and the configuration has no key for it.
	ErrSealed = errors.New("the store is sealed, and no key is configured for it")
	// ErrNotSealed means that a key is configured for a store that was written without one.
	ErrNotSealed = errors.New("the store holds unsealed data, and a key is configured: " +
		"take that key out again, and give it to a new store in another location, with `seal` and `move_from`")
)

// initSealer sets up encryption for a store that was just opened, and creates or rewraps its envelope if necessary.
func (s *Store) initSealer(ctx context.Context, master *seal.Master) error {
	documents, err := s.inner.Documents(ctx, envelopeKey, keyAfter(envelopeKey), 1)
	if err != nil {
		return err
	}
	var envelope []byte
	revision := uint64(1)
	if len(documents) > 0 {
		envelope = documents[0].Value
		revision = documents[0].Revision + 1
		if !documents[0].Intact() {
			return &storage.DamageError{
				Key: envelopeKey, Where: "the store's envelope", Why: "wrong checksum"}
		}
	}
	switch source := s.opening.Previous; {
	case master == nil && envelope != nil:
		return ErrSealed
	case master == nil:
		return nil
	case envelope == nil && (source.Logs > 0 || source.Documents > 0):
		return ErrNotSealed
	}
	sealer, rewritten, err := master.Open(envelope)
	if err != nil {
		return err
	}
	s.sealer = sealer
	s.master = master
	s.envelope = envelope
	s.description.Limits = sealedLimits(s.description.Limits)
	if rewritten == nil || errors.Is(s.opening.Unwritable, readonly.ErrRequested) {
		return nil
	}
	s.envelope = rewritten
	return s.writeEnvelope(ctx, storage.Document{Key: envelopeKey, Value: rewritten, Revision: revision})
}

// wouldOpenWith reports whether a key, which may be nil, is no obstacle to opening the store again.
func (s *Store) wouldOpenWith(master *seal.Master) bool {
	if master == nil || s.envelope == nil || !s.persistent() {
		return true
	}
	_, _, err := master.Open(s.envelope)
	return err == nil
}

// writeEnvelope durably writes the envelope, as the first batch of the epoch.
func (s *Store) writeEnvelope(ctx context.Context, d storage.Document) error {
	d.Sum = storage.DocumentSum(&d)
	outcome := make(chan error, 1)
	batch := &storage.Batch{Epoch: s.epoch, Number: 1, Ops: []storage.Op{{Kind: storage.Put, Document: d}}}
	if err := s.inner.Submit(batch, func(err error) { outcome <- err }); err != nil {
		return err
	}
	s.number = 1
	if err := s.inner.Sync(ctx); err != nil {
		return err
	}
	return <-outcome
}

// sealedLimits returns a driver's limits reduced by the overhead of sealing.
func sealedLimits(l storage.Limits) storage.Limits {
	lower := func(limit, by, otherwise int) int {
		if limit == 0 {
			limit = otherwise
		}
		return max(limit-by, 0)
	}
	l.Document = lower(l.Document, seal.DocumentOverhead, storage.MaxDocument)
	if l.Record > 0 {
		l.Record = lower(l.Record, seal.RecordOverhead, 0)
	}
	if l.Batch > 0 { // sealing enlarges each record, and small ones by the largest factor
		l.Batch /= 2
		l.Record = min(l.Record, l.Batch)
		l.Document = min(l.Document, l.Batch)
	}
	l.Subject = 0
	l.Header = 0
	l.Label = 0
	return l
}

// sealedDocuments lists the documents of a sealed store in key order. A single key is looked up by its hash; a range
// requires decrypting all documents.
func (s *Store) sealedDocuments(
	ctx context.Context, source storage.Reader, from, to []byte, n int,
) ([]storage.Document, error) {
	if to != nil && bytes.Equal(to, keyAfter(from)) {
		key := s.sealer.Key(from)
		found, err := source.Documents(ctx, key, keyAfter(key), 1)
		if err == nil && len(found) > 0 {
			err = s.openDocument(&found[0])
		}
		if err != nil {
			return nil, err
		}
		return found, nil
	}
	var all []storage.Document
	err := storage.EachDocument(ctx, source, func(d *storage.Document) error {
		if bytes.Equal(d.Key, envelopeKey) {
			return nil
		}
		err := s.openDocument(d)
		if err == nil && bytes.Compare(d.Key, from) >= 0 && (to == nil || bytes.Compare(d.Key, to) < 0) {
			all = append(all, *d)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(all, func(a, b storage.Document) int { return bytes.Compare(a.Key, b.Key) })
	return all[:min(n, len(all))], nil
}

// keyAfter returns the smallest key that is greater than key.
func keyAfter(key []byte) []byte { return append(slices.Clone(key), 0) }

// openDocument verifies a document, and decrypts it if the store is sealed.
func (s *Store) openDocument(d *storage.Document) error {
	if !d.Intact() {
		return s.damagedDocument(d, "wrong checksum")
	}
	if s.sealer == nil {
		return nil
	}
	if err := s.sealer.Document(d); err != nil {
		return s.damagedDocument(d, err.Error())
	}
	d.Sum = storage.DocumentSum(d)
	return nil
}
