package online

import (
	"cmp"
	"context"
	"errors"

	"github.com/trellismq/trellis/plugins/migration/transfer"
)

const (
	// maxBatch is the size of a batch, unless one message or max_payload decides otherwise.
	maxBatch = 1 << 20
	// spanBytes is how much is written, or compared, before its checksum is verified.
	spanBytes = 32 << 20
	// controlRoom is what a batch keeps free for the head of its part and its last records.
	controlRoom = transfer.PartOverhead + 3*transfer.MaxRecordOverhead
)

// errOvertaken means that the copy is not as this command has left it: a server has failed, or another command is at
// work.
var errOvertaken = errors.New("new side: the copy has changed unexpectedly")

// writer changes a copy and verifies it. It builds one batch while the previous one is on its way.
type writer struct {
	ctx   context.Context
	copy  *streamCopy
	limit int // bytes in a batch

	batch       *transfer.Encoder
	empty       int        // size of batch without records
	last        uint64     // the copy's last sequence after the batch
	sent        chan error // the result of the batch on its way; nil if there is none
	spare, part []byte

	// The messages that have not been verified yet.
	spanFirst uint64
	spanSum   transfer.Checksum
	spanSize  int
}

// newWriter returns a writer that verifies the messages from a sequence on. The caller must call finish.
func (c *streamCopy) newWriter(ctx context.Context, first uint64) *writer {
	w := &writer{ctx: ctx, copy: c, last: c.state.Last, spanFirst: first}
	w.limit = min(int(c.account.to.conn.MaxPayload()), maxBatch) - controlRoom
	w.startBatch(nil)
	return w
}

func (w *writer) startBatch(buffer []byte) {
	w.batch = transfer.NewEncoder(buffer, w.last)
	w.empty = len(w.batch.Bytes())
}

// makeRoom sends the batch if a record of some size would overfill it.
func (w *writer) makeRoom(size int) error {
	if used := len(w.batch.Bytes()); used > w.empty && used+size > w.limit {
		return w.send(nil)
	}
	return nil
}

// remove removes the sequences from first to last, which may be none.
func (w *writer) remove(first, last uint64) error {
	if first > last {
		return nil
	}
	if err := w.makeRoom(0); err != nil {
		return err
	}
	w.batch.Remove(transfer.Range{First: first, Last: last})
	return nil
}

// add appends a message to the copy.
func (w *writer) add(m *transfer.Message) error {
	if err := w.makeRoom(m.Size()); err != nil {
		return err
	}
	w.batch.Message(m)
	w.last = m.Seq
	return w.expect(m)
}

// expect notes that the copy must have a message.
func (w *writer) expect(m *transfer.Message) error {
	w.spanSum.Add(m)
	w.spanSize += m.Size() + transfer.MaxRecordOverhead
	if w.spanSize < spanBytes {
		return nil
	}
	return w.verify(m.Seq)
}

// advance moves the copy's last sequence over messages that the original no longer has.
func (w *writer) advance(seq uint64, time int64) {
	if seq > w.last {
		w.batch.End(seq, time)
		w.last = seq
	}
}

// verify sends the batch, and has the messages up to a sequence compared with the expected ones.
func (w *writer) verify(upTo uint64) error {
	c, want := w.copy, w.spanSum
	last := w.last
	w.batch.Commit(transfer.Range{First: w.spanFirst, Last: upTo})
	w.spanFirst = upTo + 1
	w.spanSum, w.spanSize = transfer.Checksum{}, 0
	return w.send(func(response *transfer.Response) error {
		switch {
		case response.Last != last:
			return errOvertaken
		case response.Checksum != want:
			return &differenceError{"the checksums differ"}
		}
		c.state = response.State
		c.verified = max(c.verified, upTo)
		return nil
	})
}

// send starts sending the batch once the previous one is answered. check, if not nil, gets the last response.
func (w *writer) send(check func(*transfer.Response) error) error {
	if err := w.wait(); err != nil {
		return err
	}
	data, sent := w.batch.Bytes(), make(chan error, 1)
	w.startBatch(w.spare)
	w.spare, w.sent = data, sent
	go func() {
		response, err := w.request(data)
		if err == nil && check != nil {
			err = check(response)
		}
		sent <- err
	}()
	return nil
}

func (w *writer) request(batch []byte) (response *transfer.Response, err error) {
	c := w.copy
	for part := range transfer.Parts(batch, w.limit+controlRoom, &w.part) {
		response, err = c.request(w.ctx, transfer.Write, part)
		if err != nil {
			return nil, err
		}
		if !response.Closed {
			return nil, errOvertaken
		}
	}
	return response, nil
}

// wait returns the result of the batch on its way.
func (w *writer) wait() error {
	sent := w.sent
	if sent == nil {
		return nil
	}
	w.sent = nil
	return <-sent
}

// finish ends the work. Unless that has failed with err, it commits all changes and verifies the copy up to a sequence.
func (w *writer) finish(err error, upTo uint64) error {
	if err == nil {
		err = w.verify(upTo)
	}
	return cmp.Or(w.wait(), err)
}
