package storagetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/trellismq/trellis/sdk/storage"
)

// pageSize is the number of records per page when the kit reads a log's contents. It is small, so that most logs take
// several pages.
const pageSize = 7

// Contents reads everything in a store. It checks each page and listing against the contract, and each log's state
// against its records. The store must not change meanwhile.
func Contents(ctx context.Context, store storage.Reader) (*Model, error) {
	m := NewModel()
	infos, err := Logs(ctx, store)
	if err != nil {
		return nil, err
	}
	for _, info := range infos {
		q := storage.Query{Log: info.ID, Fields: storage.AllFields, MaxRecords: pageSize}
		records, err := Records(ctx, store, q)
		if err != nil {
			return nil, fmt.Errorf("log %v: %w", info.ID, err)
		}
		log := &Log{Label: info.Label, Last: info.Last, Records: records}
		if err := sameInfo(info, log.Info(info.ID)); err != nil {
			return nil, fmt.Errorf("state of log %v against its records: %w", info.ID, err)
		}
		m.Logs[info.ID] = log
	}
	documents, err := Documents(ctx, store, nil, nil)
	if err != nil {
		return nil, err
	}
	for _, d := range documents {
		m.Documents[string(d.Key)] = d
	}
	return m, nil
}

// Compare returns an error that describes how a store differs from the model, or nil.
func (m *Model) Compare(ctx context.Context, store storage.Reader) error {
	found, err := Contents(ctx, store)
	if err != nil {
		return err
	}
	return m.Difference(found)
}

// Difference returns an error that describes how found differs from the model, or nil.
func (m *Model) Difference(found *Model) error {
	var errs []error
	for id, log := range m.Logs {
		other := found.Logs[id]
		if other == nil {
			errs = append(errs, fmt.Errorf("log %v is missing", id))
			continue
		}
		err := errors.Join(sameInfo(other.Info(id), log.Info(id)), sameRecords(other.Records, log.Records))
		if err != nil {
			errs = append(errs, fmt.Errorf("log %v: %w", id, err))
		}
	}
	for id := range found.Logs {
		if m.Logs[id] == nil {
			errs = append(errs, fmt.Errorf("unexpected log %v", id))
		}
	}
	wanted, got := sortedDocuments(m), sortedDocuments(found)
	if err := sameDocuments(got, wanted); err != nil {
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func sortedDocuments(m *Model) []storage.Document {
	var list []storage.Document
	for _, key := range slices.Sorted(maps.Keys(m.Documents)) {
		list = append(list, m.Documents[key])
	}
	return list
}

// Logs lists all logs of a store, three at a time.
func Logs(ctx context.Context, store storage.Reader) ([]storage.LogInfo, error) {
	const most = 3
	var all []storage.LogInfo
	for from := (storage.LogID{}); ; {
		list, err := store.Logs(ctx, from, most)
		if err != nil {
			return nil, fmt.Errorf("listing logs from %v: %w", from, err)
		}
		if len(list) > most {
			return nil, fmt.Errorf("%d logs, asked for %d", len(list), most)
		}
		for _, info := range list {
			if bytes.Compare(info.ID[:], from[:]) < 0 {
				return nil, fmt.Errorf("listing logs from %v: %v comes out of order", from, info.ID)
			}
			all = append(all, info)
			from = info.ID.Next()
		}
		if len(list) < most || from == (storage.LogID{}) {
			return all, nil
		}
	}
}

// Documents lists all documents of a range, three at a time.
func Documents(ctx context.Context, store storage.Reader, from, to []byte) ([]storage.Document, error) {
	const most = 3
	var all []storage.Document
	for {
		list, err := store.Documents(ctx, from, to, most)
		if err != nil {
			return nil, fmt.Errorf("listing documents from %q: %w", from, err)
		}
		if len(list) > most {
			return nil, fmt.Errorf("%d documents, asked for %d", len(list), most)
		}
		for _, d := range list {
			if bytes.Compare(d.Key, from) < 0 || to != nil && bytes.Compare(d.Key, to) >= 0 {
				return nil, fmt.Errorf("listing documents from %q to %q: %q comes out of order", from, to, d.Key)
			}
			all = append(all, d)
			from = append(slices.Clone(d.Key), 0)
		}
		if len(list) < most {
			return all, nil
		}
	}
}

// Records reads all pages of a query, and copies the records out of the frame.
func Records(ctx context.Context, store storage.Reader, q storage.Query) ([]storage.Record, error) {
	var all []storage.Record
	var frame storage.Frame
	for {
		if err := store.Read(ctx, &q, &frame); err != nil {
			return all, err
		}
		if err := validatePage(&q, &frame); err != nil {
			return all, fmt.Errorf("page of %s: %w", describeQuery(&q), err)
		}
		for _, r := range frame.Records {
			all = append(all, cloned(r))
		}
		if !frame.More {
			return all, nil
		}
		switch {
		case len(q.Seqs) > 0:
			q.Seqs = q.Seqs[frame.Next:]
		case q.Reverse:
			q.To = frame.Next
		default:
			q.From = frame.Next
		}
	}
}

// validatePage returns an error if a page violates the contract, whatever the log holds.
func validatePage(q *storage.Query, f *storage.Frame) error {
	if q.MaxRecords > 0 && len(f.Records) > q.MaxRecords {
		return fmt.Errorf("%d records, at most %d were asked for", len(f.Records), q.MaxRecords)
	}
	size := 0
	for i := range f.Records {
		r := &f.Records[i]
		size += r.Size()
		if q.Fields&storage.Subject == 0 && r.Subject != nil || q.Fields&storage.Header == 0 && r.Header != nil ||
			q.Fields&storage.Payload == 0 && r.Payload != nil {
			return fmt.Errorf("record %d has fields that were not asked for", r.Seq)
		}
	}
	if q.MaxBytes > 0 && size > q.MaxBytes && len(f.Records) > 1 {
		return fmt.Errorf("%d records of %d bytes, at most %d were asked for", len(f.Records), size, q.MaxBytes)
	}
	if len(q.Seqs) > 0 {
		return validateListedPage(q, f)
	}
	return validateRangePage(q, f)
}

// validateListedPage is validatePage for a query of listed sequences.
func validateListedPage(q *storage.Query, f *storage.Frame) error {
	i := 0
	for _, r := range f.Records {
		for i < len(q.Seqs) && q.Seqs[i] != r.Seq {
			i++
		}
		if i == len(q.Seqs) {
			return fmt.Errorf("record %d was not requested, or is out of order", r.Seq)
		}
		i++
	}
	if f.More && (f.Next < uint64(max(i, 1)) || f.Next >= uint64(len(q.Seqs))) {
		return fmt.Errorf("continues at index %d after %d of %d", f.Next, i, len(q.Seqs))
	}
	return nil
}

// validateRangePage is validatePage for a query of a range.
func validateRangePage(q *storage.Query, f *storage.Frame) error {
	from, to := max(q.From, 1), q.To
	if to == 0 {
		to = ^uint64(0)
	}
	for _, r := range f.Records {
		if r.Seq < from || r.Seq > to {
			return fmt.Errorf("record %d comes out of order, or was not asked for", r.Seq)
		}
		if q.Reverse {
			to = r.Seq - 1
		} else {
			from = r.Seq + 1
		}
	}
	switch {
	case !f.More:
		return nil
	case q.Reverse && (f.Next == 0 || f.Next > to || f.Next == q.To):
		return fmt.Errorf("continues down from %d, at most %d is left", f.Next, to)
	case !q.Reverse && (f.Next < from || len(f.Records) == 0 && f.Next <= q.From):
		return fmt.Errorf("continues at %d, at least %d is left", f.Next, from)
	}
	return nil
}

func describeQuery(q *storage.Query) string {
	var b strings.Builder
	fmt.Fprintf(&b, "log %v from %d to %d", q.Log, q.From, q.To)
	if q.Reverse {
		b.WriteString(" in reverse")
	}
	if len(q.Seqs) > 0 {
		fmt.Fprintf(&b, " of %d", q.Seqs)
	}
	fmt.Fprintf(&b, ", fields %d, at most %d records and %d bytes", q.Fields, q.MaxRecords, q.MaxBytes)
	return b.String()
}

// only returns a copy of records with only the given fields.
func only(records []storage.Record, fields storage.Fields) []storage.Record {
	var frame storage.Frame
	for i := range records {
		frame.Add(&records[i], fields)
	}
	return frame.Records
}

// sameRecords returns an error for the first difference.
func sameRecords(got, want []storage.Record) error {
	for i := range min(len(got), len(want)) {
		if err := sameRecord(&got[i], &want[i]); err != nil {
			return err
		}
	}
	if len(got) > len(want) {
		return fmt.Errorf("unexpected record %d, after %d others", got[len(want)].Seq, len(want))
	}
	if len(got) < len(want) {
		return fmt.Errorf("record %d is missing, after %d others", want[len(got)].Seq, len(got))
	}
	return nil
}

func sameRecord(got, want *storage.Record) error {
	switch {
	case got.Seq != want.Seq:
		return fmt.Errorf("record %d, want %d", got.Seq, want.Seq)
	case got.Time != want.Time:
		return fmt.Errorf("record %d: time %d, want %d", got.Seq, got.Time, want.Time)
	case got.Sum != want.Sum:
		return fmt.Errorf("record %d: sum %08x, want %08x", got.Seq, got.Sum, want.Sum)
	}
	return errors.Join(sameBytes("subject", got.Seq, got.Subject, want.Subject),
		sameBytes("header", got.Seq, got.Header, want.Header), sameBytes("payload", got.Seq, got.Payload, want.Payload))
}

func sameBytes(field string, seq uint64, got, want []byte) error {
	if bytes.Equal(got, want) {
		return nil
	}
	const shown = 40
	return fmt.Errorf("record %d: %s of %d bytes, %.*q, want %d bytes, %.*q",
		seq, field, len(got), shown, got, len(want), shown, want)
}

func sameDocuments(got, want []storage.Document) error {
	for i := range min(len(got), len(want)) {
		g, w := &got[i], &want[i]
		if !bytes.Equal(g.Key, w.Key) || !bytes.Equal(g.Value, w.Value) || g.Revision != w.Revision || g.Sum != w.Sum {
			return fmt.Errorf("document %.40q: %.40q at revision %d, sum %08x; want %.40q: %.40q at %d, %08x",
				g.Key, g.Value, g.Revision, g.Sum, w.Key, w.Value, w.Revision, w.Sum)
		}
	}
	if len(got) > len(want) {
		return fmt.Errorf("unexpected document %.40q", got[len(want)].Key)
	}
	if len(got) < len(want) {
		return fmt.Errorf("document %.40q is missing", want[len(got)].Key)
	}
	return nil
}

func sameInfo(got, want storage.LogInfo) error {
	if got.ID != want.ID || got.Label != want.Label || got.First != want.First || got.Last != want.Last ||
		got.Count != want.Count || got.Bytes != want.Bytes {
		return fmt.Errorf("%+v, want %+v", got, want)
	}
	if got.Cut != nil || len(got.Damage) > 0 {
		return fmt.Errorf("cut %v, damage %v on an intact log", got.Cut, got.Damage)
	}
	return nil
}
