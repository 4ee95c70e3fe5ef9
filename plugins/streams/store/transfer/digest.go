package transfer

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"hash"

	"github.com/trellismq/trellis/sdk/storage"
)

// Digest is a SHA-256 of the contents of a log or a set of documents. It does not depend on the driver or on sealing.
type Digest [sha256.Size]byte

// String returns the digest in hexadecimal.
func (d Digest) String() string { return hex.EncodeToString(d[:]) }

// digester computes a Digest. It hashes the length of each field, so that moving bytes between fields changes the
// result.
type digester struct {
	hash.Hash
	fixed [32]byte
}

func newDigester() *digester { return &digester{Hash: sha256.New()} }

func (d *digester) record(r *storage.Record) {
	binary.LittleEndian.PutUint64(d.fixed[0:], r.Seq)
	binary.LittleEndian.PutUint64(d.fixed[8:], uint64(r.Time))
	binary.LittleEndian.PutUint32(d.fixed[16:], uint32(len(r.Subject)))
	binary.LittleEndian.PutUint32(d.fixed[20:], uint32(len(r.Header)))
	binary.LittleEndian.PutUint64(d.fixed[24:], uint64(len(r.Payload)))
	d.Write(d.fixed[:])
	d.Write(r.Subject)
	d.Write(r.Header)
	d.Write(r.Payload)
}

func (d *digester) document(doc *storage.Document) {
	binary.LittleEndian.PutUint64(d.fixed[0:], doc.Revision)
	binary.LittleEndian.PutUint64(d.fixed[8:], uint64(len(doc.Key)))
	binary.LittleEndian.PutUint64(d.fixed[16:], uint64(len(doc.Value)))
	d.Write(d.fixed[:24])
	d.Write(doc.Key)
	d.Write(doc.Value)
}

func (d *digester) sum() (out Digest) {
	d.Sum(out[:0])
	return out
}

// LogDigest returns the digest of a log's records up to the sequence upTo, or of all records if upTo is 0.
func LogDigest(ctx context.Context, s storage.Reader, log storage.LogID, upTo uint64) (Digest, error) {
	d := newDigester()
	err := storage.EachRecord(ctx, s, log, storage.Range{Last: upTo}, func(records []storage.Record) error {
		for i := range records {
			d.record(&records[i])
		}
		return nil
	})
	return d.sum(), err
}
