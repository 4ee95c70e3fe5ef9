package backend

import (
	"bytes"
	"fmt"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/internal/expression"
	"github.com/trellismq/trellis/plugins/jetstream/api"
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
	// failures counts the messages on which it has failed, and firstFailure is the first reason.
	failures     int
	firstFailure string
}

func (p *params) condition() *condition {
	c := new(condition)
	if source := p.text("filter"); source != "" {
		var err error
		c.program, err = expression.CompileCondition(source)
		if err != nil {
			p.note(invalid("the filter is invalid: %v", err))
		}
	}
	return c
}

func (c *condition) accepts(m *api.StoredMsg) bool {
	if c.program == nil {
		return true
	}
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
	return holds
}
