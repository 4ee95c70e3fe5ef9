package natsconn

import (
	"bytes"
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/nats-io/nuid"

	"github.com/trellismq/trellis/internal/base/header"
)

// Errors of requests.
var (
	ErrNoResponders = errors.New("no responders")
	ErrTimeout      = errors.New("request timed out")
)

// Requester is a connection that also makes requests.
type Requester struct {
	Conn
	prefix string // of its reply subjects

	mu      sync.Mutex
	last    uint64
	waiting map[string]func(*Message) // by reply subject
}

// NewRequester opens a connection. Messages that are not replies go to other, which may be nil.
func NewRequester(n Network, name string, other func(*Message)) (*Requester, error) {
	r := &Requester{prefix: "_INBOX." + nuid.Next() + ".", waiting: make(map[string]func(*Message))}
	var err error
	r.Conn, err = n.Connect(name, Handler{Handle: func(m *Message) {
		if bytes.HasPrefix(m.Subject, []byte(r.prefix)) {
			r.dispatch(m)
		} else if other != nil {
			other(m)
		}
	}})
	if err != nil {
		return nil, err
	}
	if err := r.Subscribe(r.prefix + "*"); err != nil {
		r.Close()
		return nil, err
	}
	return r, nil
}

func (r *Requester) dispatch(m *Message) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if receive := r.waiting[string(m.Subject)]; receive != nil {
		receive(m)
	}
}

// Inbox returns a new reply subject. Until cancel has returned, its messages go to receive, which must not block or
// use the requester.
func (r *Requester) Inbox(receive func(*Message)) (subject string, cancel func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last++
	subject = r.prefix + strconv.FormatUint(r.last, 36)
	r.waiting[subject] = receive
	return subject, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.waiting, subject)
	}
}

// Request sends a request, and returns the data of the first reply.
func (r *Requester) Request(ctx context.Context, subject string, data []byte, timeout time.Duration) ([]byte, error) {
	return r.RequestWithHeader(ctx, subject, nil, data, timeout)
}

// RequestWithHeader is Request with a header block.
func (r *Requester) RequestWithHeader(
	ctx context.Context, subject string, block, data []byte, timeout time.Duration,
) ([]byte, error) {
	var reply []byte
	err := r.RequestMany(ctx, subject, block, data, timeout, func(m *Message) bool {
		reply = bytes.Clone(m.Data)
		return false
	})
	return reply, err
}

// RequestMany sends a request, and passes replies to receive until it returns false. receive must not block or use the
// requester. The error is ErrTimeout if that did not happen in time.
func (r *Requester) RequestMany(
	ctx context.Context, subject string, block, data []byte, timeout time.Duration, receive func(*Message) (more bool),
) error {
	result, finished := make(chan error, 1), false
	inbox, cancel := r.Inbox(func(m *Message) {
		switch {
		case finished:
		case IsNoResponders(m):
			finished = true
			result <- ErrNoResponders
		case !receive(m):
			finished = true
			result <- nil
		}
	})
	defer cancel()
	batch := []Outgoing{{Subject: []byte(subject), Reply: []byte(inbox), Header: block, Body: data}}
	if err := r.Send(batch); err != nil {
		return err
	}
	if !batch[0].Reached {
		return ErrNoResponders
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case err := <-result:
		return err
	case <-timer.C:
		return ErrTimeout
	case <-ctx.Done():
		return ctx.Err()
	}
}

// IsNoResponders reports whether m is the status with which a NATS server answers a request that nobody received.
func IsNoResponders(m *Message) bool {
	status, _ := header.Status(m.Header)
	return len(m.Data) == 0 && bytes.HasPrefix(status, []byte("503"))
}
