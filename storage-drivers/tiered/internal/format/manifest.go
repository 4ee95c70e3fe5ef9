package format

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/internal/base/varint"
	"github.com/trellismq/trellis/sdk/storage"
)

// Entry is the payload of a record of the manifest: a *Head, *Object, *Extent, *Removal or *Patch.
type Entry interface{ Encode() []byte }

// The first byte of each kind of entry.
const (
	kindHead byte = 1 + iota
	kindObject
	kindExtent
	kindRemoval
	kindPatch
)

// ErrUnknownEntry means that the manifest has an entry of a later format.
var ErrUnknownEntry = errors.New("a later version of Trellis has written it")

// Position identifies a batch.
type Position struct{ Epoch, Number uint64 }

// Head ends each batch that the driver writes on its own behalf. The latest one counts.
type Head struct {
	Local Position // of that batch in the local store
	Host  Position // of the host's last batch before it
	Owner
}

// Owner says which objects belong to the store.
type Owner struct {
	Prefix string    // of their keys; empty if there is none yet
	Place  string    // identifies the local store's files, and differs for a copy of them
	Tokens [2]string // one of which the prefix's owner object holds, unless another store has taken it over
}

// Object is an object that may exist. It is written before the upload, and removed after the deletion.
type Object struct {
	ID     uint64 // random
	Prefix string
	Size   uint64
	Totals Totals // of the records that it was written with
	Erase  bool   // it holds erased records
}

// Key returns the object's key in the bucket.
func (o *Object) Key() string { return fmt.Sprintf("%s%016x", o.Prefix, o.ID) }

// Extent is a run of records of one log in an object.
type Extent struct {
	ID     uint64 // the sequence of its table in the attachment log
	Log    storage.LogID
	Object uint64
	Table  Section
	Range  storage.Range // as written
	Dead   Ranges        // the removed part of Range
	Live   Totals        // of the other records
	First  uint64        // the first of those
	AsOf   uint64        // Dead includes the removals up to this sequence of the manifest, and may lack later ones
}

// Removal records that the host has removed sequences from a log.
type Removal struct {
	Log    storage.LogID
	Ranges Ranges
	Erase  bool
}

// Patch describes good copies of damaged records. They are a block in the attachment log, under the entry's sequence.
type Patch struct {
	Log   storage.LogID
	Range storage.Range
}

// Encode implements [Entry].
func (h *Head) Encode() []byte {
	b := appendUints([]byte{kindHead}, h.Local.Epoch, h.Local.Number, h.Host.Epoch, h.Host.Number)
	for _, text := range []string{h.Prefix, h.Place, h.Tokens[0], h.Tokens[1]} {
		b = varint.AppendPrefixed(b, text)
	}
	return b
}

// Encode implements [Entry].
func (o *Object) Encode() []byte {
	b := varint.AppendPrefixed(appendUints([]byte{kindObject}, o.ID), o.Prefix)
	return appendUints(b, o.Size, o.Totals.Count, o.Totals.Bytes, flag(o.Erase))
}

// Encode implements [Entry].
func (e *Extent) Encode() []byte {
	b := appendUints(append([]byte{kindExtent}, e.Log[:]...), e.ID, e.Object)
	b = appendRanges(appendRange(appendSection(b, e.Table), e.Range), e.Dead)
	return appendUints(b, e.Live.Count, e.Live.Bytes, e.First, e.AsOf)
}

// Encode implements [Entry].
func (r *Removal) Encode() []byte {
	return appendUints(appendRanges(append([]byte{kindRemoval}, r.Log[:]...), r.Ranges), flag(r.Erase))
}

// Encode implements [Entry].
func (p *Patch) Encode() []byte { return appendRange(append([]byte{kindPatch}, p.Log[:]...), p.Range) }

// DecodeEntry decodes an entry, and does not keep payload.
func DecodeEntry(payload []byte) (Entry, error) {
	if len(payload) == 0 {
		return nil, ErrMalformed
	}
	d := newDecoder(payload[1:])
	text := func() string { return string(d.Prefixed()) }
	var entry Entry
	switch payload[0] {
	case kindHead:
		entry = &Head{
			Local: Position{d.Uint(), d.Uint()}, Host: Position{d.Uint(), d.Uint()},
			Prefix: text(), Place: text(), Tokens: [2]string{text(), text()},
		}
	case kindObject:
		entry = &Object{
			ID: d.Uint(), Prefix: text(), Size: d.Uint(), Totals: Totals{d.Uint(), d.Uint()}, Erase: d.Uint() != 0,
		}
	case kindExtent:
		entry = &Extent{
			Log: d.log(), ID: d.Uint(), Object: d.Uint(), Table: d.section(), Range: d.span(0), Dead: d.ranges(),
			Live: Totals{d.Uint(), d.Uint()}, First: d.Uint(), AsOf: d.Uint(),
		}
	case kindRemoval:
		entry = &Removal{Log: d.log(), Ranges: d.ranges(), Erase: d.Uint() != 0}
	case kindPatch:
		entry = &Patch{Log: d.log(), Range: d.span(0)}
	default:
		return nil, fmt.Errorf("entry of kind %d: %w", payload[0], ErrUnknownEntry)
	}
	return entry, d.finish()
}
