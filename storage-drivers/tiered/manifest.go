package tiered

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/tiered/internal/format"
)

// The driver's own logs in the local store, which the host does not see.
var (
	manifestLog   = storage.LogID([]byte(storedir.TieredManifest))
	mirrorLog     = storage.LogID([]byte("trellis.tiered.n")) // a second copy of the manifest
	attachmentLog = storage.LogID([]byte("trellis.tiered.t")) // tables and patches, under sequences of the manifest

	hiddenLogs   = [...]storage.LogID{manifestLog, mirrorLog, attachmentLog}
	hiddenLabels = [...]string{"tiered manifest", "tiered manifest copy", "tiered tables"}
)

func isHidden(id storage.LogID) bool {
	return id == manifestLog || id == mirrorLog || id == attachmentLog
}

// hideLog turns damage to one of the driver's own logs into damage to the store. It has a second copy of each record.
func hideLog(d *storage.Damage) {
	if i := slices.Index(hiddenLogs[:], d.Log); i >= 0 {
		why := fmt.Sprintf("records %d to %d of the %s: %s", d.Range.First, d.Range.Last, hiddenLabels[i], d.Why)
		*d = storage.Damage{Where: d.Where, Bytes: d.Bytes, Why: why, Missing: d.Missing}
	}
}

// update collects what one batch does to the driver's own logs and to the inventory.
type update struct {
	seq       uint64 // the last sequence of the manifest
	relocates bool   // see change
	owner     format.Owner
	steps     []func(*inventory)

	ops                       []storage.Op
	entries, attachments      []storage.Record
	dropped, detached, erased format.Ranges
}

func (u *update) createLogs() {
	for i, id := range hiddenLogs {
		u.ops = append(u.ops, storage.Op{Kind: storage.Create, Log: id, Label: hiddenLabels[i]})
	}
}

func newRecord(seq uint64, payload []byte) storage.Record {
	r := storage.Record{Seq: seq, Payload: payload}
	r.Sum = storage.RecordSum(&r)
	return r
}

// write appends an entry to the manifest, and returns its sequence.
func (u *update) write(entry format.Entry) uint64 {
	u.seq++
	u.entries = append(u.entries, newRecord(u.seq, entry.Encode()))
	return u.seq
}

// addEntry is write for an entry that is new to the inventory.
func (u *update) addEntry(entry format.Entry) uint64 {
	seq := u.write(entry)
	u.then(func(v *inventory) { v.add(seq, entry) })
	return seq
}

// then adds a step that changes the inventory once the batch is done.
func (u *update) then(step func(*inventory)) { u.steps = append(u.steps, step) }

func (u *update) attach(seq uint64, payload []byte) {
	u.attachments = append(u.attachments, newRecord(seq, payload))
}

func single(seq uint64) storage.Range { return storage.Range{First: seq, Last: seq} }

// dropEntry removes an entry from the manifest. It ignores 0.
func (u *update) dropEntry(seq uint64) {
	if seq != 0 {
		u.dropped.Add(single(seq))
	}
}

// appendOps appends the update's operations.
func (u *update) appendOps(ops []storage.Op) []storage.Op {
	ops = append(ops, u.ops...)
	remove := func(log storage.LogID, ranges format.Ranges, erase bool) {
		if len(ranges) > 0 {
			ops = append(ops, storage.Op{Kind: storage.Remove, Log: log, Ranges: ranges, Erase: erase})
		}
	}
	for _, log := range [...]storage.LogID{manifestLog, mirrorLog} {
		ops = append(ops, storage.Op{Kind: storage.Append, Log: log, Records: u.entries})
		remove(log, u.dropped, false)
	}
	if len(u.attachments) > 0 {
		ops = append(ops, storage.Op{Kind: storage.Append, Log: attachmentLog, Records: u.attachments})
	}
	remove(attachmentLog, u.detached, false)
	remove(attachmentLog, u.erased, true)
	return ops
}

// change is what a submitted batch will do to the inventory.
type change struct {
	seq       uint64 // the last sequence that the batch adds to the manifest
	relocates bool   // it may change where a record is found, and not only remove some
	steps     []func(*inventory)
}

// applyThrough applies the pending changes up to a sequence of the manifest, which the local store shows.
func (s *store) applyThrough(seq uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.applyThroughLocked(seq)
}

func (s *store) applyThroughLocked(seq uint64) {
	v := s.inventory
	for len(s.pending) > 0 && s.pending[0].seq <= seq {
		c := s.pending[0]
		s.pending[0] = change{}
		s.pending = s.pending[1:]
		for _, step := range c.steps {
			step(v)
		}
		v.seq = c.seq
		if c.relocates {
			s.layout++
		}
	}
	if v.urgent {
		v.urgent = false
		s.wakeWorker()
	}
}

// version identifies a state of the inventory.
type version struct{ layout, seq uint64 }

// catchUp applies the changes that the local store shows although their callbacks have not run yet. Unless all is set,
// it may skip those that only remove records.
func (s *store) catchUp(ctx context.Context, all bool) (version, error) {
	s.mu.Lock()
	v := s.inventory
	behind := slices.ContainsFunc(s.pending, func(c change) bool { return all || c.relocates })
	now := version{s.layout, v.seq}
	s.mu.Unlock()
	if !behind {
		return now, nil
	}
	shown, err := s.localState(ctx, manifestLog)
	if err != nil && !errors.Is(err, storage.ErrNoLog) {
		return version{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.inventory == v {
		s.applyThroughLocked(shown.Last)
	}
	return version{s.layout, s.inventory.seq}, nil
}

// load reads the manifest of a local store that was just opened or reopened, and begins its epoch.
func (s *store) load(ctx context.Context, opening *storage.Opening) error {
	v := newInventory()
	state, err := s.localState(ctx, manifestLog)
	if err == nil {
		err = s.readManifest(ctx, state.Last, v)
	} else if errors.Is(err, storage.ErrNoLog) {
		err = nil
	}
	if err != nil {
		return fmt.Errorf("reading the list of the store's objects: %w", err)
	}
	v.seq = state.Last
	s.beginGrace(v)
	previous := format.Position{Epoch: opening.Previous.Epoch, Number: opening.Previous.Number}
	s.submitMu.Lock()
	defer s.submitMu.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writer = writer{
		epoch: opening.Epoch, host: hostPosition(&v.head, previous), seq: v.seq,
		reach: v.boundaries(), rewound: make(map[storage.LogID]bool),
	}
	s.inventory = v
	s.pending = nil
	s.layout++
	s.cache.clear()
	return nil
}

// storedEntry is an entry of the manifest.
type storedEntry struct {
	seq   uint64
	entry format.Entry
}

// order returns when the entry is replayed: objects first, and an extent right after the last removal that it includes.
func (e storedEntry) order() (seq uint64, after int) {
	switch entry := e.entry.(type) {
	case *format.Object:
		return 0, 0
	case *format.Extent:
		return entry.AsOf, 1
	}
	return e.seq, 0
}

func (s *store) readManifest(ctx context.Context, last uint64, v *inventory) error {
	var all []storedEntry
	err := s.eachEntry(ctx, manifestLog, storage.Range{First: 1, Last: last}, &all)
	if err != nil {
		return err
	}
	slices.SortStableFunc(all, func(a, b storedEntry) int {
		seqA, afterA := a.order()
		seqB, afterB := b.order()
		return cmp.Or(cmp.Compare(seqA, seqB), cmp.Compare(afterA, afterB))
	})
	for _, e := range all {
		if x, ok := e.entry.(*format.Extent); ok && v.objects[x.Object] == nil {
			return fmt.Errorf("entry %d: %w: it names an unknown object", e.seq, format.ErrMalformed)
		}
		v.add(e.seq, e.entry)
	}
	return nil
}

// eachEntry appends the entries in a range of the manifest to all. It takes those that are damaged from the other copy.
func (s *store) eachEntry(ctx context.Context, log storage.LogID, r storage.Range, all *[]storedEntry) error {
	for !format.Empty(r) {
		err := storage.EachRecord(ctx, s.local, log, r, func(page []storage.Record) error {
			for i := range page {
				if !page[i].Intact() {
					return wrongChecksum(log, page[i].Seq)
				}
				entry, err := format.DecodeEntry(page[i].Payload)
				if err != nil {
					return fmt.Errorf("entry %d: %w", page[i].Seq, err)
				}
				*all = append(*all, storedEntry{page[i].Seq, entry})
				r.First = page[i].Seq + 1
			}
			return nil
		})
		damage, ok := errors.AsType[*storage.DamageError](err)
		if !ok {
			return err
		}
		lost := format.Overlap(damage.Range, r)
		if log == mirrorLog || format.Empty(lost) {
			hidden := *damage
			hideLog(&hidden.Damage)
			return &hidden
		}
		if err := s.eachEntry(ctx, mirrorLog, lost, all); err != nil {
			return err
		}
		r.First = lost.Last + 1
	}
	return nil
}

func wrongChecksum(log storage.LogID, seq uint64) error {
	return &storage.DamageError{
		Log: log, Range: single(seq), Where: "the local store", Why: "wrong checksum", Acknowledged: true}
}

// attachment reads a table or a patch.
func (s *store) attachment(ctx context.Context, seq uint64) ([]byte, error) {
	var f storage.Frame
	q := storage.Query{Log: attachmentLog, From: seq, To: seq, Fields: storage.AllFields}
	if err := s.local.Read(ctx, &q, &f); err != nil {
		return nil, err
	}
	if len(f.Records) == 0 || !f.Records[0].Intact() {
		return nil, wrongChecksum(attachmentLog, seq)
	}
	return f.Records[0].Payload, nil
}
