package backend

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/transforms/expression"
	"github.com/trellismq/trellis/sdk/transform"
)

// The bytes of the headers, and of the payload, that a message has in a list and on a page of its own.
const (
	previewSize = 4 << 10
	detailSize  = 64 << 10
)

// message is a message as the page shows it.
type message struct {
	Seq     uint64      `json:"seq,omitempty"`
	Time    time.Time   `json:"time"`
	Subject string      `json:"subject"`
	Reply   string      `json:"reply,omitempty"`
	Headers [][2]string `json:"headers,omitempty"`
	Payload []byte      `json:"payload,omitempty"`
	// Size is that of the whole payload. Cut is set if some of the payload or the headers is left out.
	Size int  `json:"size"`
	Cut  bool `json:"cut,omitempty"`
	// MayBeMasked is set if the stored message may differ. It is determined only where an action can write it back.
	MayBeMasked bool `json:"may_be_masked,omitempty"`
}

// newMessage copies up to limit bytes of the headers, and of the payload.
func newMessage(stored *api.StoredMsg, limit int) *message {
	m := &message{
		Seq: stored.Seq, Time: stored.Time, Subject: stored.Subject, Size: len(stored.Data),
		Payload: bytes.Clone(stored.Data[:min(len(stored.Data), limit)]),
		Cut:     len(stored.Data) > limit || len(stored.Header) > limit,
	}
	for name, value := range header.Fields(stored.Header[:min(len(stored.Header), limit)]) {
		m.Headers = append(m.Headers, [2]string{string(name), string(value)})
	}
	return m
}

// lastHeader returns the last value of a header. The server appends its own after those of the publisher.
func lastHeader(block []byte, name string) (last string) {
	for field, value := range header.Fields(block) {
		if string(field) == name {
			last = string(value)
		}
	}
	return last
}

// condition is a filter expression. It sees a message as the user has received it, so it reveals nothing that a
// transform has masked.
type condition struct {
	program *expression.Program // nil accepts all
	budget  *budget.Account
	// failures counts the messages on which it has failed, and firstFailure is the first reason.
	failures     int
	firstFailure string
}

// condition compiles the parameter filter within the account's budget, until the request ends.
func (r *request) condition() *condition {
	source := r.text("filter")
	if source == "" {
		return new(condition)
	}
	c := &condition{budget: r.host.Budget(r.identity.Account)}
	lease := c.budget.NewLease()
	err := c.budget.Run(func() (err error) {
		c.program, err = expression.CompileConditionWithin(source, lease)
		return err
	})
	context.AfterFunc(r, lease.Release)
	switch {
	case budget.IsRefusal(err):
		r.note(failure(http.StatusTooManyRequests, "the filter is refused: %v", err))
	case err != nil:
		r.note(invalid("the filter is invalid: %v", err))
	}
	return c
}

// accepts waits for the account's turn. It fails only if ctx ends.
func (c *condition) accepts(ctx context.Context, m *api.StoredMsg) (bool, error) {
	if c.program == nil {
		return true, nil
	}
	turn, err := c.budget.AwaitTurn(ctx)
	if err != nil {
		return false, err
	}
	defer turn.End()
	scope := expression.NewScope()
	defer scope.Release()
	scope.Bind(&transform.Message{Subject: []byte(m.Subject), Header: m.Header, Payload: m.Data}, nil)
	holds, err := scope.Test(c.program)
	if err != nil && c.failures == 0 {
		c.firstFailure = fmt.Sprintf("%.200v", err)
	}
	if err != nil {
		c.failures++
	}
	return holds, nil
}
