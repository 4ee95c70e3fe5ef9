package catchup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/internal/base/varint"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/index"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/layout"
	"github.com/trellismq/trellis/plugins/streams/engine/internal/storeio"
	"github.com/trellismq/trellis/sdk/storage"
)

// Call sends a request to a Source and returns its response, which is nil if the server has no replica yet.
type Call = func(ctx context.Context, request []byte) ([]byte, error)

var (
	errSourceChanged = errors.New("the source of the copy was reloaded")
	errNoReplica     = errors.New("the server has no replica")
)

// everything is the range of all sequences.
var everything = storage.Range{First: 1, Last: storage.MaxSequence}

// Copier makes one attempt to copy a stream, or to repair it. The stream's logs must exist in its store.
type Copier struct {
	ID         layout.StreamID
	Store      *storeio.Local
	Repairing  storage.Reader // reads Store, and repairs the messages that it cannot read
	BatchBytes int            // bounds the records and documents in one write
	Fetch      Call
	// BeforeMessages, if set, is called before each write of copied messages, and may wait. An error ends the
	// copy.
	BeforeMessages func(ctx context.Context, bytes int64) error

	source   *Status     // of the latest response
	erasures uint64      // that the local store has had before the copy
	copied   uint64      // the local messages are complete up to this sequence
	listed   []IndexPage // without their gaps
}

// Copy writes the stream to the store durably. It fetches the manifest with cut.
func (c *Copier) Copy(ctx context.Context, cut Call) error {
	if err := c.keepCommonMessages(ctx); err != nil {
		return fmt.Errorf("comparing messages: %w", err)
	}
	if err := c.copyMessages(ctx, everything.Last); err != nil {
		return fmt.Errorf("copying messages: %w", err)
	}
	q := request{kind: askManifest}
	for i, log := range stateLogs {
		var err error
		if q.copied[i], err = c.replaceLog(ctx, log); err != nil {
			return fmt.Errorf("copying the state of the stream: %w", err)
		}
	}
	in, err := c.call(ctx, cut, &q)
	if err != nil {
		return fmt.Errorf("fetching the manifest: %w", err)
	}
	m := readManifest(in)
	if err := finish(in); err != nil {
		return err
	}
	if c.copied > m.messages.Last {
		return errSourceChanged
	}
	if err := c.copyMessages(ctx, m.messages.Last); err != nil {
		return fmt.Errorf("copying messages: %w", err)
	}
	if err := c.removeMissing(ctx, m.messages); err != nil {
		return fmt.Errorf("comparing the index: %w", err)
	}
	if err := c.writeManifest(ctx, &m); err != nil {
		return fmt.Errorf("writing the manifest: %w", err)
	}
	return nil
}

// Verify compares the index of the loaded copy with the source's. If they differ, the messages below from are equal.
func (c *Copier) Verify(x *index.Index) (from uint64, differs bool) {
	for _, want := range c.listed {
		if got := ListIndex(x, want.Range); got.Range != want.Range || got.Hash != want.Hash {
			return want.Range.First, true
		}
	}
	return 0, false
}

// call sends a request, and returns the response after its status.
func (c *Copier) call(ctx context.Context, via Call, q *request) (*varint.Reader, error) {
	response, err := via(ctx, q.encode())
	if err != nil {
		return nil, err
	}
	if response == nil {
		return nil, errNoReplica
	}
	in := varint.NewReader(response)
	status := readStatus(&in)
	if c.source != nil && c.source.Generation != status.Generation {
		return nil, errSourceChanged
	}
	c.source = &status
	return &in, nil
}

func (c *Copier) log() storage.LogID { return c.ID.Log(layout.Messages) }

// removeOp returns the operation that removes messages which the source does not have. If the source has erased any
// message since this replica was current, it may be among them.
func (c *Copier) removeOp(ranges ...storage.Range) storage.Op {
	erase := c.source.Check.Erasures != c.erasures
	return storage.Op{Kind: storage.Remove, Log: c.log(), Ranges: ranges, Erase: erase}
}

// keepCommonMessages removes the local messages above the newest one that the source has too.
func (c *Copier) keepCommonMessages(ctx context.Context) error {
	local, err := logState(ctx, c.Store, c.log())
	if err != nil {
		return err
	}
	check, _ := LoadCheck(ctx, c.Store, c.ID) // if it is unreadable, more is erased
	c.erasures = check.Erasures
	in, err := c.call(ctx, c.Fetch, &request{kind: askNewest, span: storage.Range{First: 1, Last: max(local.Last, 1)}})
	if err != nil {
		return err
	}
	first, newest := in.Uint(), readRecords(in)
	if err := finish(in); err != nil {
		return err
	}
	common := uint64(0)
	if len(newest) == 1 {
		common, err = c.commonUpTo(ctx, &newest[0], local.Last)
		if err != nil {
			return err
		}
	}
	var ops []storage.Op
	if removal := c.removeOp(storage.Range{First: common + 1, Last: local.Last}); removal.Erase && common < local.Last {
		ops = append(ops, removal)
	}
	ops = append(ops, storage.Op{Kind: storage.TruncateAfter, Log: c.log(), Seq: common})
	if first = min(first, common+1); first > 1 { // makes room for the copy
		ops = append(ops, c.removeHeadOps(first)...)
	}
	c.copied = common
	return c.Store.Apply(ctx, ops...)
}

// removeHeadOps returns the operations that remove the messages below first.
func (c *Copier) removeHeadOps(first uint64) (ops []storage.Op) {
	if removal := c.removeOp(storage.Range{First: 1, Last: first - 1}); removal.Erase && first > 1 {
		ops = append(ops, removal)
	}
	return append(ops, storeio.TruncateBefore(c.log(), first))
}

// commonUpTo returns the sequence of a message of the source if the local store has an equal one. Otherwise it returns
// 0, once the source is known to have good copies of the local messages up to last.
func (c *Copier) commonUpTo(ctx context.Context, want *storage.Record, last uint64) (uint64, error) {
	var f storage.Frame
	q := storage.Query{Log: c.log(), From: want.Seq, To: want.Seq, Fields: storage.AllFields}
	err := c.Repairing.Read(ctx, &q, &f)
	switch {
	case err != nil && !errors.Is(err, storeio.ErrLost): // an outage is no reason to discard the messages
		return 0, err
	case err == nil && len(f.Records) > 0 && equalRecords(&f.Records[0], want):
		return want.Seq, nil
	}
	return 0, c.CheckReplaceable(ctx, storage.Range{First: 1, Last: last})
}

func equalRecords(got, want *storage.Record) bool {
	return got.Time == want.Time && bytes.Equal(got.Subject, want.Subject) && bytes.Equal(got.Header, want.Header) &&
		bytes.Equal(got.Payload, want.Payload)
}

// fetchPage returns the first records of a range, and the sequence to continue with or 0.
func (c *Copier) fetchPage(
	ctx context.Context, via Call, q *request,
) (records []storage.Record, next uint64, err error) {
	r := q.span
	in, err := c.call(ctx, via, q)
	if err != nil {
		return nil, 0, err
	}
	next, records = in.Uint(), readRecords(in)
	if next != 0 && next <= r.First ||
		len(records) > 0 && !(r.Contains(records[0].Seq) && r.Contains(records[len(records)-1].Seq)) {
		in.Fail()
	}
	return records, next, finish(in)
}

// CheckReplaceable has the source read all its messages in a range, and returns an error if it cannot. Call it before
// discarding local messages: they may be the last good copies, from which the source still has to repair its own.
func (c *Copier) CheckReplaceable(ctx context.Context, r storage.Range) (err error) {
	for err == nil && r.First != 0 && r.First <= r.Last {
		q := request{kind: askRecords, log: layout.Messages, span: r, copied: asProof}
		_, r.First, err = c.fetchPage(ctx, c.Fetch, &q)
	}
	return err
}

// copyMessages appends the source's messages up to last.
func (c *Copier) copyMessages(ctx context.Context, last uint64) (err error) {
	c.copied, err = c.copyRecords(ctx, layout.Messages, c.copied, last)
	return err
}

// replaceLog replaces a log with the source's, and returns the last sequence copied.
func (c *Copier) replaceLog(ctx context.Context, log layout.Log) (copied uint64, err error) {
	empty := storage.Op{Kind: storage.TruncateAfter, Log: c.ID.Log(log)}
	if err := c.Store.Write(ctx, storage.Deferred, empty); err != nil {
		return 0, err
	}
	return c.copyRecords(ctx, log, 0, everything.Last)
}

// copyRecords appends the records after the copied ones up to last, and returns the last sequence copied. It fetches
// the next page while it writes one.
func (c *Copier) copyRecords(ctx context.Context, log layout.Log, copied, last uint64) (uint64, error) {
	written := make(chan error, 1)
	written <- nil
	for from := copied + 1; from != 0 && from <= last; {
		q := request{kind: askRecords, log: log, span: storage.Range{First: from, Last: last}}
		records, next, err := c.fetchPage(ctx, c.Fetch, &q)
		if err := errors.Join(err, <-written); err != nil {
			return 0, err
		}
		if from = next; len(records) > 0 {
			copied = records[len(records)-1].Seq
		}
		compress := c.source.Compress && log == layout.Messages
		op := storage.Op{Kind: storage.Append, Log: c.ID.Log(log), Records: records, Compress: compress}
		go func() { written <- c.writeRecords(ctx, op) }()
	}
	return copied, <-written
}

// writeRecords applies an operation with any number of records, in batches that the store accepts. They become durable
// with the next durable write.
func (c *Copier) writeRecords(ctx context.Context, op storage.Op) error {
	for rest := op.Records; len(rest) > 0; {
		n, size := 1, rest[0].Size()
		for ; n < len(rest) && size+rest[n].Size() <= c.BatchBytes; n++ {
			size += rest[n].Size()
		}
		op.Records, rest = rest[:n], rest[n:]
		if c.BeforeMessages != nil && op.Log == c.log() {
			if err := c.BeforeMessages(ctx, int64(size)); err != nil {
				return err
			}
		}
		if err := c.Store.Write(ctx, storage.Deferred, op); err != nil {
			return err
		}
	}
	return nil
}

// removeMissing removes the messages that the source no longer has. messages is the extent of its log at the cut.
func (c *Copier) removeMissing(ctx context.Context, messages storage.Range) error {
	// The last request also tells the source's latest status, so there is one even for an empty stream.
	for from := messages.First; len(c.listed) == 0 || from <= messages.Last; {
		span := storage.Range{First: from, Last: max(from, messages.Last)}
		in, err := c.call(ctx, c.Fetch, &request{kind: askIndex, span: span})
		if err != nil {
			return err
		}
		page := readIndexPage(in)
		if page.Range.First != from || page.Range.Last < from {
			in.Fail()
		}
		if err := finish(in); err != nil {
			return err
		}
		if from > messages.Last {
			break
		}
		if len(page.Gaps) > 0 {
			if err := c.Store.Write(ctx, storage.Deferred, c.removeOp(page.Gaps...)); err != nil {
				return err
			}
		}
		c.listed, from = append(c.listed, IndexPage{Range: page.Range, Hash: page.Hash}), page.Range.Last+1
	}
	return c.Store.Write(ctx, storage.Deferred, c.removeHeadOps(messages.First)...)
}

// documentsPerBatch bounds the operations in one write.
const documentsPerBatch = 64

// writeManifest completes the state logs and replaces the documents. The stream's own comes last.
func (c *Copier) writeManifest(ctx context.Context, m *manifest) error {
	for i, end := range m.logs {
		log := c.ID.Log(stateLogs[i])
		if err := c.writeRecords(ctx, storage.Op{Kind: storage.Append, Log: log, Records: end.records}); err != nil {
			return err
		}
		if err := c.Store.Write(ctx, storage.Deferred, storeio.TruncateBefore(log, end.first)); err != nil {
			return err
		}
	}
	ops, err := c.deleteConsumerOps(ctx)
	if err != nil {
		return err
	}
	for _, log := range layout.RequiredLogs {
		ops = append(ops, storage.Op{Kind: storage.Accept, Log: c.ID.Log(log)})
	}
	// The copy cannot pass the checks that the source had made by the end of the copy, so it takes their revision.
	check := storeio.DeleteDocument(c.ID.CheckKey())
	if latest := &c.source.Check; latest.Revision > 0 {
		check = storeio.PutDocument(c.ID.CheckKey(), latest.Value(), latest.Revision)
	}
	ops = append(ops, check)
	for _, d := range m.documents {
		if !bytes.HasPrefix(d.Key, c.ID.ConsumerKey("")) && !bytes.Equal(d.Key, c.ID.ReplicaKey()) {
			return fmt.Errorf("%w: foreign document %q", ErrMalformed, d.Key)
		}
		ops = append(ops, storage.Op{Kind: storage.Put, Document: d})
	}
	for len(ops) > 0 {
		n, size := 1, len(ops[0].Document.Value)
		for ; n < min(len(ops), documentsPerBatch) && size+len(ops[n].Document.Value) <= c.BatchBytes; n++ {
			size += len(ops[n].Document.Value)
		}
		durability := storage.Deferred
		if n == len(ops) {
			durability = storage.Durable
		}
		if err := c.Store.Write(ctx, durability, ops[:n]...); err != nil {
			return err
		}
		ops = ops[n:]
	}
	return nil
}

// deleteConsumerOps returns the operations that delete the local consumer documents, including damaged ones.
func (c *Copier) deleteConsumerOps(ctx context.Context) (ops []storage.Op, err error) {
	from := c.ID.ConsumerKey("")
	to := slices.Clone(from)
	to[len(to)-1]++
	for {
		page, err := c.Store.Documents(ctx, from, to, documentsPerBatch)
		for i := range page {
			ops, from = append(ops, storeio.DeleteDocument(page[i].Key)), append(slices.Clone(page[i].Key), 0)
		}
		var damage *storage.DamageError
		switch {
		case errors.As(err, &damage) && bytes.Compare(from, damage.Key) <= 0 && bytes.Compare(damage.Key, to) < 0:
			ops, from = append(ops, storeio.DeleteDocument(damage.Key)), append(slices.Clone(damage.Key), 0)
		case err != nil || len(page) < documentsPerBatch:
			return ops, err
		}
	}
}
