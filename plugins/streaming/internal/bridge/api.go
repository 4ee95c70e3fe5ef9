package bridge

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/streaming/internal/natsconn"
	"github.com/trellismq/trellis/plugins/streaming/limits"
	"github.com/trellismq/trellis/plugins/streams/engine"
)

// requestTimeout bounds a request to JetStream.
const requestTimeout = 5 * time.Second

// checkHeader returns the header block that keeps the polling of a stream out of the account's advisories.
func checkHeader(subject string) []byte {
	return []byte("NATS/1.0\r\n" + jsclient.CheckHeader + ": " + jsclient.CheckProof(subject) + "\r\n\r\n")
}

var errNoJetStream = errors.New("JetStream does not answer; it must be enabled for the streaming server's account")

// isRejection reports whether a deliver transform has rejected the message that a get asks for.
func isRejection(err error) bool {
	const forbidden = 403
	e, ok := errors.AsType[*api.Error](err)
	return ok && e.Status == forbidden
}

// jetStream returns a client whose requests end with the context.
func (l *Log) jetStream(ctx context.Context) jsclient.Client {
	return jsclient.Client{Transport: func(_ jsclient.Operation, subject string, body []byte) ([]byte, error) {
		response, err := l.requester.RequestWithHeader(ctx, subject, checkHeader(subject), body, requestTimeout)
		if errors.Is(err, natsconn.ErrNoResponders) {
			return nil, errNoJetStream
		}
		return response, err
	}}
}

// info asks for the stream's configuration and state, and notes them once the stream is ready.
func (l *Log) info(ctx context.Context) (*api.StreamInfo, error) {
	generation := l.Mark().Generation
	known := l.State().Last
	info, err := l.jetStream(ctx).StreamInfo(l.Stream)
	if err != nil {
		return nil, err
	}
	if l.unavailable() == nil {
		l.note(info, generation, known)
	}
	return info, nil
}

// note records a response. generation and known, the last sequence, are what the log had heard of before the request.
func (l *Log) note(info *api.StreamInfo, generation int, known uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if generation != l.history.mark.Generation {
		return // it may describe the stream that was replaced
	}
	s := info.State
	last := max(s.LastSeq, l.state.Last) // an acknowledgement may have overtaken the response
	if l.history.endsAt(info, known) {
		l.history = l.history.next(info)
		last = s.LastSeq
	}
	if s.Messages > 0 {
		l.history.mark.Time = s.LastTime.UnixNano()
	}
	l.state = engine.State{Messages: s.Messages, Bytes: s.Bytes, First: s.FirstSeq, Last: last}
	l.direct = info.Config.AllowDirect
}

// newConfig returns the configuration of a stream that the bridge creates.
func (l *Log) newConfig() *api.StreamConfig {
	return &api.StreamConfig{
		Name: l.Stream, Subjects: []string{l.Channel}, AllowDirect: true,
		Retention: api.LimitsRetention, Storage: api.FileStorage,
		MaxMsgs: l.Limits.MaxMessages, MaxBytes: l.Limits.MaxBytes, MaxAge: l.Limits.MaxAge,
	}
}

// setUp finds or creates the stream, and checks that it suits a channel.
func (l *Log) setUp(ctx context.Context) error {
	if l.Source != nil {
		if err := l.moveSource(ctx); err != nil {
			return fmt.Errorf("moving the channel's messages: %w", err)
		}
		l.Source = nil
	}
	info, err := l.info(ctx)
	if errors.Is(err, api.ErrStreamNotFound) {
		info, err = l.jetStream(ctx).CreateStream(l.newConfig())
	}
	switch {
	case err != nil:
		return err
	case info.Config.Retention != api.LimitsRetention || info.Config.NoAck:
		return errors.New("it must have limits retention, and acknowledge publishes")
	case !slices.ContainsFunc(info.Config.Subjects, func(s string) bool { return limits.Covers(s, l.Channel) }):
		return errors.New("its subjects do not include the channel's name")
	}
	l.note(info, 0, 0)
	return nil
}
