package snapshot

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/contract"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/jetstream/internal/env"
	"github.com/trellismq/trellis/plugins/jetstream/internal/wire"
)

// chunkTimeout is how long a restore waits for the next chunk.
const chunkTimeout = 5 * time.Second

var errAbandoned = errors.New("the client stopped sending chunks")

// RestoreFunc creates a stream from an archive. It returns a function that describes the stream to the client.
type RestoreFunc func(ctx context.Context, from io.Reader) (describe func() *api.StreamInfo, err error)

// Receiver receives an archive from a client. Each chunk is a request, and an empty one ends the archive.
type Receiver struct {
	// Subject is where the client sends the chunks.
	Subject string

	env     *env.Stream
	client  *api.ClientInfo // for advisories
	start   time.Time
	bytes   atomic.Int64 // received so far
	service *broker.Service
	timer   clock.Timer // abandons the restore when no chunk arrives
	reader  *io.PipeReader
	writer  *io.PipeWriter

	done     chan struct{} // closed when describe and err are set
	describe func() *api.StreamInfo
	err      error
	reported bool // the client has the result; owned by the service goroutine
}

// Listen subscribes to the subject for the chunks. The caller must then call Run.
func Listen(e *env.Stream, client *api.ClientInfo) (*Receiver, error) {
	r := &Receiver{
		Subject: "$JS.SNAPSHOT.RESTORE." + e.Name + "." + nuid.Next(),
		env:     e, client: client, start: e.Clock.Now().UTC(), done: make(chan struct{}),
	}
	r.reader, r.writer = io.Pipe()
	var err error
	if r.service, err = e.Broker.NewService(broker.ServiceOptions{Name: "restore", Handle: r.handleChunk}); err == nil {
		contract.ServiceOf(r.service).SendForOthers()
		r.armTimeout()
		err = r.service.Subscribe(e.Account, r.Subject, "")
	}
	if err != nil {
		return nil, api.ErrRestoreSubscribeFailed.With(r.Subject, err)
	}
	return r, nil
}

// Run passes the chunks to restore and returns when that does.
func (r *Receiver) Run(ctx context.Context, restore RestoreFunc) {
	e := r.env
	e.Advise("RESTORE_CREATE", func() any {
		return &api.RestoreCreateAdvisory{Advisory: e.NewAdvisory("restore_create"), Stream: e.Name, Client: r.client}
	})
	defer context.AfterFunc(ctx, r.abandon)()
	r.describe, r.err = restore(ctx, r.reader)
	_ = r.reader.CloseWithError(errors.Join(r.err, io.ErrClosedPipe)) // never fails
	close(r.done)
	e.Advise("RESTORE_COMPLETE", func() any {
		return &api.RestoreCompleteAdvisory{
			Advisory: e.NewAdvisory("restore_complete"), Stream: e.Name, Start: r.start, End: e.Clock.Now().UTC(),
			Bytes: r.bytes.Load(), Client: r.client,
		}
	})
	if r.err != nil && !errors.Is(r.err, errAbandoned) {
		e.Log.Warn("Failed to restore a stream", "error", r.err)
	}
}

func (r *Receiver) armTimeout() { r.env.Wheel.Arm(&r.timer, chunkTimeout, r.expire) }

// expire stops receiving. The service stays open for a chunk that arrives at this moment, because the nats CLI waits an
// hour for the response to the last one.
func (r *Receiver) expire(time.Time) {
	_ = r.service.Unsubscribe(r.env.Account, r.Subject, "") // fails only if the account is gone
	_ = r.writer.CloseWithError(errAbandoned)               // never fails
	r.env.Wheel.Arm(&r.timer, chunkTimeout, r.closeWhenIdle)
}

// closeWhenIdle closes the service once it has answered every chunk.
func (r *Receiver) closeWhenIdle(time.Time) {
	if r.service.Target().Pending() > 0 {
		r.env.Wheel.Arm(&r.timer, chunkTimeout, r.closeWhenIdle)
		return
	}
	r.service.Close()
}

// abandon stops receiving. The client gets no response.
func (r *Receiver) abandon() {
	r.service.Close()
	_ = r.writer.CloseWithError(errAbandoned) // never fails
}

// handleChunk runs on the service goroutine. The response to the last chunk, or to the first one after a failure,
// carries the result; all others are empty.
func (r *Receiver) handleChunk(m *broker.Message) {
	if len(m.Reply) == 0 {
		r.abandon()
		return
	}
	r.env.Wheel.Stop(&r.timer)
	chunk := m.Body()
	r.bytes.Add(int64(len(chunk)))
	_, err := r.writer.Write(chunk)
	if len(chunk) == 0 {
		err = r.writer.Close()
	}
	response := broker.Outgoing{Subject: m.Reply}
	if len(chunk) == 0 || err != nil && !r.reported {
		response.Body, r.reported = r.awaitResult(), true
	}
	r.env.Send(r.service, []broker.Outgoing{response})
	r.armTimeout() // also after the end: the timeout closes the service
}

// failure returns the error for the client. For empty and undecodable input it is that of nats-server.
// The log has the details.
func (r *Receiver) failure() error {
	switch {
	case errors.Is(r.err, archive.ErrTruncated) && r.bytes.Load() == 0:
		return io.EOF
	case errors.Is(r.err, s2.ErrCorrupt):
		return s2.ErrCorrupt
	}
	return r.err
}

func (r *Receiver) awaitResult() []byte {
	<-r.done
	response := new(api.StreamResponse)
	response.Name("stream_create_response")
	if r.err != nil {
		response.Error = wire.ClientError(r.failure(), api.ErrStreamRestore)
	} else {
		response.StreamInfo = r.describe()
	}
	text, err := json.Marshal(response)
	if err != nil {
		r.env.Log.Error("Failed to encode an API response", "subject", r.Subject, "error", err)
	}
	return text
}
