package online

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/migration/transfer"
)

// STREAM.MSG.GET answers in JSON, which replaces each byte of a subject that is not UTF-8 with U+FFFD. This file reads
// such subjects in another way.

// restoreSubject gives a message whose subject has U+FFFD the subject that is stored.
func (r *reader) restoreSubject(ctx context.Context, m *transfer.Message) error {
	config := &r.stream.config
	same, err := r.from.message(ctx, config.Name, uint64(m.Size()),
		map[string]any{"seq": m.Seq, "next_by_subj": string(m.Subject)})
	switch {
	case err == nil && same.Seq == m.Seq: // the character is genuine
		return nil
	case err != nil && !errors.Is(err, api.ErrNoMessageFound):
		return err
	}
	if config.Retention == api.LimitsRetention {
		if err := r.subjectFromConsumer(ctx, m); err == nil {
			return nil
		}
	}
	if config.AllowDirect {
		return r.subjectFromDirectGet(ctx, m)
	}
	_, gone := r.from.message(ctx, config.Name, uint64(m.Size()), map[string]any{"seq": m.Seq})
	if gone != nil {
		return fmt.Errorf("message %d has changed while it was read: %w", m.Seq, gone)
	}
	return finalf("the subject %q of message %d is not UTF-8, and cannot be read exactly: set allow_direct on the "+
		"stream, or let its consumers finish that message", m.Subject, m.Seq)
}

func (r *reader) subjectFromDirectGet(ctx context.Context, m *transfer.Message) error {
	endpoint := "DIRECT.GET." + r.stream.config.Name
	request := &nats.Msg{Subject: apiPrefix + endpoint, Data: fmt.Appendf(nil, `{"seq":%d}`, m.Seq)}
	response, err := r.from.requestMessage(ctx, request, requestTimeout)
	if err != nil {
		return &requestError{r.from.side, endpoint, err}
	}
	// The server's fields follow those that the message has itself. A mirror may answer, with another subject.
	last := func(name string) string {
		values := append([]string{""}, response.Header.Values(name)...)
		return values[len(values)-1]
	}
	subject := last("Nats-Subject")
	stored, err := time.Parse(time.RFC3339Nano, last("Nats-Time-Stamp"))
	if err != nil || stored.UnixNano() != m.Time || string([]rune(subject)) != string(m.Subject) {
		return &requestError{r.from.side, endpoint, fmt.Errorf("the response is not message %d", m.Seq)}
	}
	m.Subject = []byte(subject)
	return nil
}

func (r *reader) subjectFromConsumer(ctx context.Context, m *transfer.Message) error {
	var subject []byte
	one := reader{from: r.from, stream: r.stream, next: m.Seq, last: m.Seq, take: func(got *transfer.Message) error {
		subject = append(subject, got.Subject...)
		return nil
	}}
	if err := one.consume(ctx); subject == nil {
		return cmp.Or(err, errors.New("the message is gone"))
	}
	m.Subject = subject
	return nil
}
