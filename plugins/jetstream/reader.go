package jetstream

import (
	"context"
	"sync"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/sdk/storage"
)

// reader answers direct gets. It has a service of its own, so that publishers do not wait for readers.
type reader struct {
	stream   *stream
	service  *broker.Service
	ctx      context.Context
	cancel   context.CancelFunc
	own      answerer // of the service's goroutine
	occasion occasion // of those who try
}

// answerer has what answers are made in. One goroutine has it at a time.
type answerer struct {
	*reader
	tried *broker.Message // what it answers on the goroutine of a client; nil on that of the service
	page  storage.Frame
	out   []broker.Outgoing
	text  []byte // headers; what was written before it had to grow stays where it is
}

// answerers are for those who answer on the goroutine of a client.
var answerers = sync.Pool{New: func() any { return new(answerer) }}

// directQueue is the group that a stream and its mirrors share direct gets in.
const directQueue = "_sys_"

// What a direct get names: a subject of the stream in its own subject, or everything in its body.
const (
	tagGet uint32 = iota
	tagGetLast
)

// newReader starts a reader that does not listen yet.
func (s *stream) newReader() (*reader, error) {
	r := &reader{stream: s}
	r.own.reader = r
	r.ctx, r.cancel = context.WithCancel(context.Background())
	var err error
	r.service, err = s.broker.NewService(broker.ServiceOptions{Name: "direct gets of " + s.name, Handle: r.own.take, Try: r.try, Drained: r.own.drained})
	return r, err
}

// listen has the reader answer for a stream.
func (r *reader) listen(name string) error {
	subject := apiPrefix + "DIRECT.GET." + name
	if err := r.service.SubscribeTagged(tagGet, r.stream.account, subject, directQueue); err != nil {
		return err
	}
	return r.service.SubscribeTagged(tagGetLast, r.stream.account, subject+".>", directQueue)
}

func (r *reader) close() {
	r.cancel()
	r.service.Close()
}

// drained sends the answers that were gathered.
func (r *answerer) drained() {
	r.send()
	if cap(r.text) > mostText {
		r.text = nil
	}
}

func (r *answerer) send() {
	if len(r.out) == 0 {
		return
	}
	var err error
	if r.tried != nil {
		err = r.service.Answer(r.tried, r.out)
	} else {
		err = r.service.Send(r.stream.account, r.out)
	}
	if err != nil {
		r.stream.log.Debug("answers to direct gets could not be sent", "error", err)
	}
	clear(r.out)
	r.out, r.text = r.out[:0], r.text[:0]
}
