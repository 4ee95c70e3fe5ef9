package online

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/streams/migrate/transfer"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
)

// This file is the client of STREAM.SNAPSHOT and STREAM.RESTORE. Neither keeps more than a few chunks in memory.

const (
	chunkPrefix = "$JS.SNAPSHOT."
	// chunkBytes is the largest chunk, and snapshotWindow how many bytes a server may send ahead.
	chunkBytes     = 256 << 10
	snapshotWindow = 2 << 20
)

// snapshot yields the items of a stream's archive. An error is the last item.
func (c *client) snapshot(ctx context.Context, stream string, withConsumers bool) iter.Seq2[*archive.Item, error] {
	return func(yield func(*archive.Item, error) bool) {
		endpoint := "STREAM.SNAPSHOT." + stream
		ctx, stop := c.watchers.Watch(ctx, func(err error) error { return requestFailure(chunkPrefix, err) })
		defer stop()
		chunks, err := c.conn.SubscribeSync(c.conn.NewInbox())
		if err != nil {
			yield(nil, &requestError{c.side, endpoint, err})
			return
		}
		defer func() { _ = chunks.Unsubscribe() }() // fails only if the connection is closed
		request := api.SnapshotRequest{
			DeliverSubject: chunks.Subject, NoConsumers: !withConsumers,
			ChunkSize: c.chunkSize(), WindowSize: snapshotWindow,
		}
		if err := c.callWithin(ctx, bulkTimeout, endpoint, &request, nil); err != nil {
			yield(nil, err)
			return
		}
		for item, err := range archive.Read(&chunkReader{ctx: ctx, chunks: chunks}) {
			if err != nil {
				err = &requestError{c.side, endpoint, err}
			}
			if !yield(item, err) {
				return
			}
		}
	}
}

func (c *client) chunkSize() int { return int(min(c.conn.MaxPayload(), chunkBytes)) }

// scan passes each message of a stream to take. The message is valid only during the call.
func (c *client) scan(ctx context.Context, stream string, take func(*archive.Item)) error {
	for item, err := range c.snapshot(ctx, stream, false) {
		if err != nil {
			return err
		}
		if item.Kind == archive.Message {
			take(item)
		}
	}
	return nil
}

func messageOf(item *archive.Item) *transfer.Message {
	return &transfer.Message{
		Seq: item.Seq, Time: item.Time, Subject: []byte(item.Name), Header: item.Header, Payload: item.Payload,
	}
}

// chunkReader reads the chunks of a snapshot, and acknowledges each when it begins to read it.
type chunkReader struct {
	ctx    context.Context
	chunks *nats.Subscription
	unread []byte
	err    error // ends the archive
}

func (r *chunkReader) Read(p []byte) (int, error) {
	if len(r.unread) == 0 && r.err == nil {
		r.unread, r.err = r.next()
	}
	if r.err != nil {
		return 0, r.err
	}
	n := copy(p, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

func (r *chunkReader) next() ([]byte, error) {
	ctx, stop := context.WithTimeoutCause(r.ctx, bulkTimeout, errNoResponse)
	defer stop()
	m, err := r.chunks.NextMsgWithContext(ctx)
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil:
		return nil, err
	case len(m.Data) > 0 && m.Reply != "":
		return m.Data, m.Respond(nil)
	case len(m.Data) > 0:
		return m.Data, nil
	}
	switch status, description := m.Header.Get("Status"), m.Header.Get("Description"); status {
	case "", "204":
		return nil, io.EOF
	case "408": // this command was too slow, or its subscription had not arrived
		return nil, fmt.Errorf("the server has given up: %s", description)
	default:
		return nil, finalf("the server cannot read the stream: %s", description)
	}
}

// restore creates a stream from the archive that write produces. After a failure, a part of the stream may remain.
func (c *client) restore(ctx context.Context, request *api.RestoreRequest, write func(io.Writer) error) error {
	endpoint := "STREAM.RESTORE." + request.Config.Name
	var response api.RestoreResponse
	if err := c.callWithin(ctx, 3*requestTimeout, endpoint, request, &response); err != nil {
		return err
	}
	chunks := &chunkWriter{ctx: ctx, to: c, endpoint: endpoint, subject: response.DeliverSubject}
	buffered := bufio.NewWriterSize(chunks, c.chunkSize())
	err := write(buffered)
	if err == nil {
		err = buffered.Flush()
	}
	if err == nil {
		return chunks.send(nil)
	}
	ended, stop := context.WithTimeout(context.WithoutCancel(ctx), gatherTime)
	defer stop()
	chunks.ctx = ended
	_ = chunks.send(nil) // it only spares the server its wait for the next chunk
	return err
}

// chunkWriter sends an archive to the subject of a restore.
type chunkWriter struct {
	ctx               context.Context
	to                *client
	endpoint, subject string
}

func (w *chunkWriter) Write(p []byte) (written int, err error) {
	for written < len(p) {
		chunk := p[written:min(len(p), written+w.to.chunkSize())]
		if err := w.send(chunk); err != nil {
			return written, err
		}
		written += len(chunk)
	}
	return written, nil
}

// send sends a chunk. An empty one ends the archive, and its response is the result of the restore.
func (w *chunkWriter) send(chunk []byte) error {
	text, err := w.to.request(w.ctx, &nats.Msg{Subject: w.subject, Data: chunk}, bulkTimeout)
	var response api.Response
	if err == nil && (len(text) > 0 || len(chunk) == 0) {
		err = json.Unmarshal(text, &response)
	}
	if err != nil {
		return &requestError{w.to.side, w.endpoint, err}
	}
	if response.Error != nil {
		return finalError{&requestError{w.to.side, w.endpoint, response.Error}}
	}
	return nil
}

// checkMayPublish fails if the user may not publish on a subject that nothing listens on.
func (c *client) checkMayPublish(ctx context.Context, subject string) error {
	_, err := c.request(ctx, nats.NewMsg(subject), gatherTime)
	switch {
	case errors.Is(err, errDenied):
		pattern := strings.Join(strings.Split(subject, ".")[:3], ".") + ".>"
		return finalf("%s side: the user may not publish on %s: allow that", c.side, pattern)
	case errors.Is(err, nats.ErrNoResponders), errors.Is(err, errNoResponse):
		return nil
	}
	return err
}
