package online

import (
	"context"
	"encoding/json"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/internal/base/wait"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// This file stops and restarts streams, with requests that any server since nats-server 2.10 knows.

// closure records what closing has taken from a stream.
type closure struct {
	Subjects []string `json:"subjects"`
	Origin   string   `json:"origin"`
	// PausedUntil is the deadline that the stream's consumers were given. The first release did not record it.
	PausedUntil time.Time `json:"paused_until,omitzero"`
	// RolledBack marks a stream of the new side. It is Replaceable if it has not stored any message of its own.
	RolledBack  bool `json:"rolled_back,omitempty"`
	Replaceable bool `json:"replaceable,omitempty"`
}

// closedSubject is the only subject of a closed stream. It is long so that few wildcards of other streams overlap it.
func closedSubject(stream string) string { return "_MIGRATED." + stream + ".is.closed.for.writes" }

// takesWrites reports whether clients can publish to the stream when it is not closed.
func (s *streamInfo) takesWrites() bool { return len(s.config.Subjects) > 0 && !s.config.Sealed }

// close takes the subjects from a stream and records that in one update. mark, if not nil, completes the record.
func (c *client) close(ctx context.Context, s *streamInfo, mark func(*closure)) error {
	record := closure{Subjects: s.subjects(), Origin: s.origin(), PausedUntil: pausedUntil()}
	if s.closure != nil {
		record = *s.closure
	}
	if mark != nil {
		mark(&record)
	}
	text, err := json.Marshal(record)
	if err != nil {
		return err
	}
	var subjects []string
	if s.takesWrites() {
		subjects = []string{closedSubject(s.config.Name)}
	}
	// An update that is abandoned could take effect after the stream has been reopened.
	return c.update(context.WithoutCancel(ctx), s, subjects, func(metadata map[string]string) {
		metadata[metakey.Closed] = string(text)
	})
}

// reopen undoes close, or what is left of it.
func (c *client) reopen(ctx context.Context, s *streamInfo) error {
	return c.update(ctx, s, s.subjects(), func(metadata map[string]string) { delete(metadata, metakey.Closed) })
}

// How long queued messages get to be stored when the barrier cannot tell.
const (
	shortDrain = 250 * time.Millisecond
	longDrain  = time.Second
)

// barrier returns when a closed stream has accepted all the messages that it ever will. It returns the last sequence,
// which a replicated stream may not have committed yet, or 0 if the stream does not tell it.
func (c *client) barrier(ctx context.Context, s *streamInfo) (last uint64, err error) {
	if s.config.NoAck {
		return 0, sleep(ctx, shortDrain)
	}
	const impossibleSequence = "9000000000000000000"
	m := nats.NewMsg(closedSubject(s.config.Name))
	m.Header.Set("Nats-Expected-Last-Sequence", impossibleSequence)
	text, err := c.request(ctx, m, requestTimeout)
	for backoff := (wait.Backoff{First: time.Millisecond, Limit: time.Second}); errors.Is(err, nats.ErrNoResponders); {
		pause := backoff.Next() // the new subscription is on its way to this server
		if pause == backoff.Limit || !wait.Sleep(ctx, pause) {
			break
		}
		text, err = c.request(ctx, m, requestTimeout)
	}
	if errors.Is(err, errDenied) {
		return 0, sleep(ctx, longDrain)
	}
	var response api.Response
	if err == nil {
		err = json.Unmarshal(text, &response)
	}
	switch refusal := response.Error; {
	case err != nil:
		return 0, &requestError{c.side, m.Subject, err}
	case refusal == nil:
		return 0, finalf("%s side: %s: a message that must be rejected was not", c.side, m.Subject)
	case errors.Is(refusal, api.ErrStreamWrongLastSequence):
		return strconv.ParseUint(refusal.Description[strings.LastIndexByte(refusal.Description, ' ')+1:], 10, 64)
	case errors.Is(refusal, api.ErrStreamTooManyRequests):
		return 0, &requestError{c.side, m.Subject, refusal}
	}
	return 0, sleep(ctx, shortDrain) // it has passed the queue, but earlier ones may still be replicating
}

func sleep(ctx context.Context, d time.Duration) error {
	if !wait.Sleep(ctx, d) {
		return context.Cause(ctx)
	}
	return nil
}
