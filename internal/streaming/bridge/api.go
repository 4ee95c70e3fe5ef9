package bridge

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/streaming/limits"
	"github.com/trellismq/trellis/internal/streaming/natsconn"
	"github.com/trellismq/trellis/plugins/engine"
)

// requestTimeout bounds a request to JetStream.
const requestTimeout = 5 * time.Second

// Error codes of JetStream.
const (
	codeNoMessage = 10037
	codeNoStream  = 10059
)

var errNoJetStream = errors.New("JetStream does not answer; it must be enabled for the streaming server's account")

// apiError is an error of JetStream.
type apiError struct {
	Status      int    `json:"code"`
	Code        int    `json:"err_code"`
	Description string `json:"description"`
}

func (e *apiError) Error() string { return e.Description }

func hasCode(err error, code int) bool {
	e, ok := errors.AsType[*apiError](err)
	return ok && e.Code == code
}

// isRejection reports whether a deliver transform has rejected the message that a get asks for.
func isRejection(err error) bool {
	const forbidden = 403
	e, ok := errors.AsType[*apiError](err)
	return ok && e.Status == forbidden
}

// streamConfig has the settings of a stream that the bridge sets or checks.
type streamConfig struct {
	Name        string            `json:"name"`
	Subjects    []string          `json:"subjects"`
	Retention   string            `json:"retention"`
	Storage     string            `json:"storage"`
	MaxMessages int64             `json:"max_msgs,omitempty"`
	MaxBytes    int64             `json:"max_bytes,omitempty"`
	MaxAge      time.Duration     `json:"max_age,omitempty"`
	FirstSeq    uint64            `json:"first_seq,omitempty"`
	AllowDirect bool              `json:"allow_direct"`
	NoAck       bool              `json:"no_ack,omitempty"`
	Transform   *transform        `json:"subject_transform,omitempty"`
	Metadata    map[string]string `json:"metadata,omitempty"`
}

type transform struct {
	Source      string `json:"src"`
	Destination string `json:"dest"`
}

type streamInfo struct {
	Config streamConfig `json:"config"`
	State  struct {
		Messages uint64 `json:"messages"`
		Bytes    uint64 `json:"bytes"`
		First    uint64 `json:"first_seq"`
		Last     uint64 `json:"last_seq"`
	} `json:"state"`
}

// request calls the JetStream API for the stream. request and response may be nil.
func (l *Log) request(ctx context.Context, operation string, request, response any) (err error) {
	var data []byte
	if request != nil {
		if data, err = json.Marshal(request); err != nil {
			return err
		}
	}
	data, err = l.api.Request(ctx, "$JS.API."+operation+"."+l.Stream, data, requestTimeout)
	if errors.Is(err, natsconn.ErrNoResponders) {
		return errNoJetStream
	} else if err != nil {
		return err
	}
	var envelope struct{ Error *apiError }
	if err := json.Unmarshal(data, &envelope); err != nil {
		return fmt.Errorf("malformed response of JetStream: %w", err)
	}
	if envelope.Error != nil {
		return envelope.Error
	}
	if response == nil {
		return nil
	}
	return json.Unmarshal(data, response)
}

// info asks for the stream's configuration and state, and notes them once the stream is ready.
func (l *Log) info(ctx context.Context) (*streamInfo, error) {
	info := new(streamInfo)
	if err := l.request(ctx, "STREAM.INFO", nil, info); err != nil {
		return nil, err
	}
	if l.unavailable() == nil {
		l.note(info)
	}
	return info, nil
}

func (l *Log) note(info *streamInfo) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := info.State
	l.state = engine.State{Messages: s.Messages, Bytes: s.Bytes, First: s.First, Last: max(s.Last, l.state.Last)}
	l.direct = info.Config.AllowDirect
}

// newConfig returns the configuration of a stream that the bridge creates.
func (l *Log) newConfig() streamConfig {
	return streamConfig{
		Name: l.Stream, Subjects: []string{l.Channel}, Retention: "limits", Storage: "file", AllowDirect: true,
		MaxMessages: l.Limits.MaxMessages, MaxBytes: l.Limits.MaxBytes, MaxAge: l.Limits.MaxAge,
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
	if hasCode(err, codeNoStream) {
		info = new(streamInfo)
		err = l.request(ctx, "STREAM.CREATE", l.newConfig(), info)
	}
	switch {
	case err != nil:
		return err
	case info.Config.Retention != "limits" || info.Config.NoAck:
		return errors.New("it must have limits retention, and acknowledge publishes")
	case !slices.ContainsFunc(info.Config.Subjects, func(s string) bool { return limits.Covers(s, l.Channel) }):
		return errors.New("its subjects do not include the channel's name")
	}
	l.note(info)
	return nil
}
