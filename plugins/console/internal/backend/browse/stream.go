package browse

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/console/internal/backend/userconn"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/storage"
)

// ErrUnreadable wraps the reason why a transform or the store did not let one message through.
var ErrUnreadable = errors.New("a message cannot be read")

// isOutage reports whether a get has failed because the object store of a tiered stream is down. Its neighbours would
// fail too. The API has no error code for this.
func isOutage(err error) bool {
	return err != nil && strings.Contains(err.Error(), storage.ErrRemote.Error())
}

// Stream reads one stream as the user of a connection. It is safe for concurrent use.
type Stream struct {
	// Info is the stream when it was opened.
	Info *api.StreamInfo

	conn   *userconn.Conn
	name   string
	direct atomic.Bool // the user may not use STREAM.MSG.GET
}

// Open reads the info of a stream, whose name must be valid.
func Open(ctx context.Context, conn *userconn.Conn, name string) (*Stream, error) {
	var response api.StreamInfoResponse
	if err := conn.JetStream(ctx, "STREAM.INFO."+name, nil, &response); err != nil {
		return nil, err
	}
	if response.StreamInfo == nil {
		return nil, fmt.Errorf("the response has no info about stream %q", name)
	}
	return &Stream{Info: response.StreamInfo, conn: conn, name: name}, nil
}

// Get returns a message, or nil if there is none or a transform drops it.
func (s *Stream) Get(ctx context.Context, request api.MsgGetRequest) (*api.StoredMsg, error) {
	if s.direct.Load() {
		return s.getDirect(ctx, request)
	}
	var response api.MsgGetResponse
	err := s.conn.JetStream(ctx, "STREAM.MSG.GET."+s.name, request, &response)
	switch {
	case errors.Is(err, api.ErrNoMessageFound):
		return nil, nil
	case errors.Is(err, api.ErrStreamGeneral):
		return nil, fmt.Errorf("%w: %v", ErrUnreadable, err)
	case errors.As(err, new(*userconn.Refusal)) && s.Info.Config.AllowDirect:
		s.direct.Store(true)
		return s.getDirect(ctx, request)
	}
	return response.Message, err
}

func (s *Stream) getDirect(ctx context.Context, request api.MsgGetRequest) (*api.StoredMsg, error) {
	if err := s.conn.CheckView("DIRECT.GET." + s.name); err != nil {
		return nil, err
	}
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	response, err := s.conn.Request(ctx, &nats.Msg{Subject: s.conn.APISubject("DIRECT.GET." + s.name), Data: body})
	if err != nil {
		return nil, err
	}
	h := response.Header
	seq, err := strconv.ParseUint(takeLast(h, nats.JSSequence), 10, 64)
	switch {
	case err != nil && h.Get("Status") == "404":
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("%w: %s", ErrUnreadable, h.Get("Description"))
	}
	takeLast(h, nats.JSStream)
	m := &api.StoredMsg{Seq: seq, Subject: takeLast(h, nats.JSSubject), Data: response.Data}
	m.Time, err = time.Parse(time.RFC3339Nano, takeLast(h, nats.JSTimeStamp))
	if err != nil {
		return nil, fmt.Errorf("the time of message %d is invalid: %w", seq, err)
	}
	m.Header = userconn.HeaderBlock(h)
	return m, nil
}

// takeLast removes and returns the last value of a header. Earlier ones belong to the stored message.
func takeLast(h nats.Header, name string) string {
	values := h[name]
	if len(values) == 0 {
		return ""
	}
	h[name] = values[:len(values)-1]
	return values[len(values)-1]
}

// lastMatch returns a sequence above which no message matches a filter. exact is false if the last match is withheld.
func (s *Stream) lastMatch(ctx context.Context, filter string) (seq uint64, exact bool, err error) {
	m, err := s.Get(ctx, api.MsgGetRequest{LastFor: filter})
	switch {
	case m != nil:
		return m.Seq, true, nil
	case err != nil && !errors.Is(err, ErrUnreadable):
		return 0, false, err
	}
	request := api.StreamInfoRequest{SubjectsFilter: filter, Offset: math.MaxInt32} // only their number
	if filter == allSubjects {
		request = api.StreamInfoRequest{}
	}
	var response api.StreamInfoResponse
	if err := s.conn.JetStream(ctx, "STREAM.INFO."+s.name, request, &response); err != nil {
		return 0, false, err
	}
	if response.StreamInfo == nil || response.State.Messages == 0 || filter != allSubjects && response.Total == 0 {
		return 0, true, nil
	}
	return response.State.LastSeq, false, nil
}
