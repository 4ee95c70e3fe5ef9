package jetstream

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/clock"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// restoreStream answers STREAM.RESTORE with the subject that the copy is to be sent to.
func (r *request) restoreStream(answer *api.RestoreResponse) error {
	if api.Blank(r.body) {
		return api.ErrBadRequest
	}
	var asked api.RestoreRequest
	if err := r.decode(&asked); err != nil {
		return err
	}
	c, a := &asked.Config, r.account
	if c.Name == "" {
		c.Name = r.args[0]
	}
	if c.Name != r.args[0] {
		return api.ErrStreamMismatch
	}
	if err := a.expect(c); err != nil {
		return err
	}
	in := &restore{account: a, config: c, client: r.js.clientInfo(r.client, r.from), began: r.js.Clock.Now().UTC(), ended: make(chan restored, 1)}
	in.reader, in.writer = io.Pipe()
	if err := in.listen(); err != nil {
		return api.ErrRestoreSubscribeFailed.With(in.subject, err)
	}
	answer.DeliverSubject = in.subject
	r.js.aside(in.run)
	return nil
}

// expect completes the configuration of a stream that is to be made of its copy, or tells why it cannot be.
func (a *account) expect(c *api.StreamConfig) error {
	if api.HasPathSeparator(c.Name) {
		return api.ErrStreamNameContainsPathSeparators
	}
	a.changing.Lock()
	defer a.changing.Unlock()
	if _, err := a.stream(c.Name); err != api.ErrStreamNotFound {
		return api.ErrStreamNameExistRestoreFailed
	}
	return a.complete(c, nil, false)
}

// restorePatience is how long the next part of a copy may take to come.
const restorePatience = 5 * time.Second

// restore is a copy of a stream that a client sends, part by part.
type restore struct {
	account *account
	config  *api.StreamConfig
	client  *api.ClientInfo
	began   time.Time
	bytes   atomic.Int64

	subject string // that the client sends to
	service *broker.Service
	timer   clock.Timer // ends the waiting for the next part
	reader  *io.PipeReader
	writer  *io.PipeWriter
	ended   chan restored // gets what became of it
	told    bool          // the client knows; only the service's goroutine has it
}

// restored is what became of a copy.
type restored struct {
	stream *stream
	err    error
}

// errAbandoned: the client has stopped sending.
var errAbandoned = errors.New("the client has stopped sending")

func (in *restore) listen() error {
	in.subject = "$JS.SNAPSHOT.RESTORE." + in.config.Name + "." + nuid.Next()
	var err error
	if in.service, err = in.account.js.Broker.NewService(broker.ServiceOptions{Name: "restore", Handle: in.take}); err != nil {
		return err
	}
	in.await()
	return in.service.Subscribe(in.account.name, in.subject, "")
}

// await gives the client time for the next part.
func (in *restore) await() {
	in.account.js.wheel.Arm(&in.timer, restorePatience, func(time.Time) { in.abandon() })
}

// abandon ends the copying. Nobody is told.
func (in *restore) abandon() {
	in.service.Close()
	_ = in.writer.CloseWithError(errAbandoned) // it never fails
}

// take gets the next part, on the service's goroutine. An empty one is the end.
func (in *restore) take(m *broker.Message) {
	if len(m.Reply) == 0 {
		in.abandon()
		return
	}
	in.account.js.wheel.Stop(&in.timer)
	reply := bytes.Clone(m.Reply)
	part := m.Body()
	in.bytes.Add(int64(len(part)))
	_, err := in.writer.Write(part)
	if len(part) == 0 {
		err = in.writer.Close()
	}
	if len(part) == 0 || err != nil && !in.told {
		in.conclude(reply)
	} else {
		in.answer(reply, nil)
	}
	in.await() // also for parts that come behind the end
}

// conclude tells the client what became of the copy, as soon as that is known.
func (in *restore) conclude(reply []byte) {
	in.told = true
	became := <-in.ended
	in.ended <- became
	answer := new(api.StreamResponse)
	answer.Name("stream_create_response")
	if became.err != nil {
		answer.Error = clientError(became.err, api.ErrStreamRestore)
	} else {
		answer.StreamInfo = became.stream.describe(in.account.js)
	}
	text, err := json.Marshal(answer)
	if err != nil {
		in.account.js.Log.Error("An answer of the API cannot be written", "subject", in.subject, "error", err)
	}
	in.answer(reply, text)
}

func (in *restore) answer(reply, body []byte) {
	if err := in.service.Send(in.account.name, []broker.Outgoing{{Subject: reply, Body: body}}); err != nil {
		in.account.js.Log.Debug("An answer to a part of a copy could not be sent", "error", err)
	}
}

// run makes the stream of what comes.
func (in *restore) run(ctx context.Context) {
	js, name := in.account.js, in.config.Name
	about := func(what string, advisory func() any) {
		js.tell(in.account.name, advisorySubject+"STREAM."+what+"."+name, advisory)
	}
	about("RESTORE_CREATE", func() any {
		return &api.RestoreCreateAdvisory{Advisory: js.advisory(advisoryType + "restore_create"), Stream: name, Client: in.client}
	})
	stop := context.AfterFunc(ctx, in.abandon)
	defer stop()
	s, err := in.account.rebuild(ctx, in.config, in.reader, unwatched)
	_ = in.reader.CloseWithError(errors.Join(err, io.ErrClosedPipe)) // it never fails
	in.ended <- restored{s, err}
	about("RESTORE_COMPLETE", func() any {
		return &api.RestoreCompleteAdvisory{
			Advisory: js.advisory(advisoryType + "restore_complete"), Stream: name, Start: in.began, End: js.Clock.Now().UTC(),
			Bytes: in.bytes.Load(), Client: in.client,
		}
	})
	if err != nil && !errors.Is(err, errAbandoned) {
		js.Log.Warn("A stream could not be restored", "account", in.account.name, "stream", name, "error", err)
	}
}
