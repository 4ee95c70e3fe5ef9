package crashtest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/sdk/storage"
)

// Report is all the damage that a store has reported.
type Report struct {
	Damage []storage.Damage
	Cuts   map[storage.LogID]storage.Cut
}

// Empty reports whether no damage was reported.
func (r *Report) Empty() bool { return len(r.Damage) == 0 && len(r.Cuts) == 0 }

// log reports whether the damage covers a record of a log, or the whole store.
func (r *Report) log(id storage.LogID, seq uint64) bool {
	if cut, ok := r.Cuts[id]; ok && seq > cut.After {
		return true
	}
	return slices.ContainsFunc(r.Damage, func(d storage.Damage) bool {
		return d.Log == id && (d.Range == storage.Range{} || d.Range.Contains(seq)) ||
			d.Log == storage.LogID{} && d.Key == nil
	})
}

// document reports whether the damage covers a document, or the whole store.
func (r *Report) document(key string) bool {
	return slices.ContainsFunc(r.Damage, func(d storage.Damage) bool {
		return string(d.Key) == key || d.Log == storage.LogID{} && d.Key == nil
	})
}

// Damaged compares a store whose files were damaged with its earlier content. Everything that it serves must be intact.
// Everything that is missing or changed must have been reported by the opening, a log's state, a read or Check. It
// returns the reported damage.
func Damaged(store storage.Store, opening storage.Opening, want *storagetest.Model) (*Report, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	v := &viewer{ctx: ctx, store: store, found: storagetest.NewModel()}
	v.report = Report{Damage: slices.Clone(opening.Damage), Cuts: map[storage.LogID]storage.Cut{}}
	err := errors.Join(v.readLogs(), v.readDocuments())
	checked, checking := scrub(store)
	v.report.Damage = append(v.report.Damage, checked...)
	if err := errors.Join(err, checking); err != nil {
		return &v.report, err
	}
	return &v.report, v.report.verify(v.found, want)
}

// viewer reads everything that is readable.
type viewer struct {
	ctx    context.Context
	store  storage.Store
	found  *storagetest.Model
	report Report
}

func (v *viewer) readLogs() error {
	infos, err := storagetest.Logs(v.ctx, v.store)
	if err != nil {
		return err
	}
	for _, info := range infos {
		for _, r := range info.Damage {
			v.report.Damage = append(v.report.Damage, storage.Damage{Log: info.ID, Range: r})
		}
		if info.Cut != nil {
			v.report.Cuts[info.ID] = *info.Cut
		}
		log := &storagetest.Log{Label: info.Label, Last: info.Last}
		log.Records, err = v.readLog(info.ID)
		if err != nil {
			return fmt.Errorf("log %v: %w", info.ID, err)
		}
		v.found.Logs[info.ID] = log
	}
	return nil
}

// readLog reads a log and skips its damaged records.
func (v *viewer) readLog(id storage.LogID) ([]storage.Record, error) {
	var all []storage.Record
	for from := uint64(1); ; {
		query := storage.Query{Log: id, From: from, Fields: storage.AllFields, MaxRecords: 50}
		records, err := storagetest.Records(v.ctx, v.store, query)
		for i := range records {
			if !records[i].Intact() {
				return nil, fmt.Errorf("record %d is served, and damaged", records[i].Seq)
			}
		}
		all = append(all, records...)
		var damage *storage.DamageError
		if err == nil || !errors.As(err, &damage) {
			return all, err
		}
		v.report.Damage = append(v.report.Damage, damage.Damage)
		switch {
		case damage.Range == storage.Range{}:
			return all, nil
		case damage.Range.Last < from:
			return nil, fmt.Errorf("read from %d: damage at %v", from, damage.Range)
		}
		from = damage.Range.Last + 1
	}
}

// readDocuments reads the documents and skips the damaged ones.
func (v *viewer) readDocuments() error {
	for from := []byte(nil); ; {
		documents, err := storagetest.Documents(v.ctx, v.store, from, nil)
		for i := range documents {
			if !documents[i].Intact() {
				return fmt.Errorf("document %q is served, and damaged", documents[i].Key)
			}
			v.found.Documents[string(documents[i].Key)] = documents[i]
		}
		var damage *storage.DamageError
		if err == nil || !errors.As(err, &damage) {
			return err
		}
		v.report.Damage = append(v.report.Damage, damage.Damage)
		if damage.Key == nil {
			return nil
		}
		if bytes.Compare(damage.Key, from) < 0 {
			return fmt.Errorf("documents from %q: damage at %q", from, damage.Key)
		}
		from = append(slices.Clone(damage.Key), 0)
	}
}

// verify returns the differences that were not reported.
func (r *Report) verify(found, want *storagetest.Model) error {
	var errs []error
	for id, log := range want.Logs {
		if err := r.verifyLog(id, found.Logs[id], log); err != nil {
			errs = append(errs, fmt.Errorf("log %v: %w", id, err))
		}
	}
	for id := range found.Logs {
		if want.Logs[id] == nil && !r.log(id, 0) {
			errs = append(errs, fmt.Errorf("log %v was dropped", id))
		}
	}
	for key, d := range want.Documents {
		got, ok := found.Documents[key]
		if !r.document(key) && (!ok || got.Revision != d.Revision || got.Sum != d.Sum) {
			errs = append(errs, fmt.Errorf("document %q at revision %d is missing", key, d.Revision))
		}
	}
	for key := range found.Documents {
		if _, ok := want.Documents[key]; !ok && !r.document(key) {
			errs = append(errs, fmt.Errorf("document %q was deleted", key))
		}
	}
	return errors.Join(errs...)
}

func (r *Report) verifyLog(id storage.LogID, found, want *storagetest.Log) error {
	if found == nil {
		if !r.log(id, 0) {
			return errors.New("is missing")
		}
		return nil
	}
	if (found.Last != want.Last || found.Label != want.Label) && !r.log(id, want.Last+1) && !r.log(id, want.Last) {
		return fmt.Errorf("last sequence %d and label %q, want %d and %q",
			found.Last, found.Label, want.Last, want.Label)
	}
	served := map[uint64]storage.Record{}
	for _, record := range found.Records {
		served[record.Seq] = record
	}
	for _, record := range want.Records {
		got, ok := served[record.Seq]
		delete(served, record.Seq)
		switch {
		case ok && got.Sum != record.Sum && !r.log(id, record.Seq):
			return fmt.Errorf("record %d is another one", record.Seq)
		case !ok && !r.log(id, record.Seq):
			return fmt.Errorf("record %d is missing", record.Seq)
		}
	}
	for seq := range served {
		if !r.log(id, seq) {
			return fmt.Errorf("record %d was removed", seq)
		}
	}
	return nil
}
