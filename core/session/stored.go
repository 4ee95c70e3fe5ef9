package session

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/trellismq/trellis/core/delivery"
	"github.com/trellismq/trellis/core/delivery/mqttcopy"
	"github.com/trellismq/trellis/core/delivery/pipeline"
	"github.com/trellismq/trellis/core/delivery/runner"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/sdk/transform"
)

// ReceiveStored calls take with what a subscription of the client to filter, without a queue group, would get of a
// stored message. That is nothing if permissions deny it or a deliver transform drops or rejects it. The error is that
// of a transform that has failed. Any goroutine may call it, and it may block.
func (c *Conn) ReceiveStored(
	ctx context.Context, filter string, m transform.Message, take func([]transform.Message),
) error {
	if !c.matchesStored(filter, m.Subject) {
		take(nil)
		return nil
	}
	delegate := c.manager.config.Dispatcher.Transforms().Delegate(c.Account().Name())
	copies := delegate.NewLease()
	defer copies.Release()
	var outputs []transform.Message
	var failure error
	keep := func(_ int, r pipeline.Result) bool {
		if r.Failed {
			failure = fmt.Errorf("transform %s has failed: %s", r.Stage, r.Reason)
			return false
		}
		for _, output := range r.Outputs {
			outputs = append(outputs, transform.Message{
				Subject: bytes.Clone(output.Subject), Header: bytes.Clone(output.Header),
				Payload: bytes.Clone(output.Payload),
			})
		}
		return true
	}
	to := runner.Recipient{User: c.login.current().identity.User, Type: c.connType}
	err := delegate.Deliver(ctx, to, runner.Batch{Messages: []transform.Message{m}, Copies: copies, Result: keep})
	if err != nil {
		return err
	}
	if failure != nil {
		return failure
	}
	take(outputs)
	return nil
}

// matchesStored reports whether a message on a subject would reach the deliver transforms of such a subscription.
func (c *Conn) matchesStored(filter string, name []byte) bool {
	hiddenFromWildcard := mqttcopy.IsInternal(name) && !strings.HasPrefix(filter, mqttcopy.Internal)
	if hiddenFromWildcard || delivery.IsReaderSubject(name) {
		return false
	}
	return subject.Matches(filter, name) && c.MayReceive(filter, "", name)
}
