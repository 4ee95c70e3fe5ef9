package backend

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/trellismq/trellis/internal/base/metakey"
	"github.com/trellismq/trellis/plugins/console/internal/backend/browse"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// The headers that a consumer adds to a dead letter.
const (
	deadStreamHeader     = "Trellis-Stream"
	deadSubjectHeader    = "Trellis-Subject"
	deadSequenceHeader   = "Trellis-Sequence"
	deadConsumerHeader   = "Trellis-Consumer"
	deadDeliveriesHeader = "Trellis-Deliveries"
	deadReasonHeader     = "Trellis-Reason"
)

func listConsumers(r *request) (any, error) {
	stream, offset := r.name("stream"), r.offset()
	if r.problem != nil {
		return nil, r.problem
	}
	var response api.ConsumerListResponse
	err := r.conn.JetStream(r, "CONSUMER.LIST."+stream, api.ConsumerPageRequest{Offset: offset}, &response)
	return list[*api.ConsumerInfo]{Total: response.Total, Rows: cut(response.Consumers, 0, rowsPerPage)}, err
}

// consumerInfo reads the consumer that the parameters name.
func consumerInfo(r *request) (*api.ConsumerInfo, error) {
	stream, consumer := r.name("stream"), r.name("consumer")
	if r.problem != nil {
		return nil, r.problem
	}
	return readConsumer(r, stream, consumer)
}

// readConsumer reads a consumer. The names must be valid.
func readConsumer(r *request, stream, consumer string) (*api.ConsumerInfo, error) {
	var response api.ConsumerResponse
	if err := r.conn.JetStream(r, "CONSUMER.INFO."+stream+"."+consumer, nil, &response); err != nil {
		return nil, err
	}
	if response.ConsumerInfo == nil || response.Config == nil {
		return nil, failure(http.StatusBadGateway, "the response has no info about the consumer")
	}
	return response.ConsumerInfo, nil
}

func describeConsumer(r *request) (any, error) { return consumerInfo(r) }

// unackedRow is an entry of CONSUMER.UNACKED, with the message if the user can read it.
type unackedRow struct {
	Seq          uint64    `json:"stream_seq"`
	Deliveries   int       `json:"deliveries"`
	LastDelivery time.Time `json:"last_delivery"`
	State        string    `json:"state"`
	Blocks       int       `json:"blocks,omitempty"`
	Message      *message  `json:"message,omitempty"`
}

func listUnacked(r *request) (any, error) {
	stream := r.name("stream")
	operation := "CONSUMER.UNACKED." + stream + "." + r.name("consumer")
	request := map[string]any{"seq": r.number("seq"), "only": r.text("only"), "limit": messagesPerPage}
	if r.problem != nil {
		return nil, r.problem
	}
	var response struct {
		api.Response
		Messages []unackedRow `json:"messages"`
		Next     uint64       `json:"next_seq"`
	}
	if err := r.conn.JetStream(r, operation, request, &response); err != nil {
		return nil, err
	}
	page := browse.Page[unackedRow]{Rows: cut(response.Messages, 0, messagesPerPage), Next: response.Next}
	if err := addMessages(r, stream, page.Rows); err != nil {
		page.Unreadable = err.Error()
	}
	return page, nil
}

// addMessages reads the message of each row, and returns the first reason why it could not.
func addMessages(r *request, stream string, rows []unackedRow) (first error) {
	if len(rows) == 0 {
		return nil
	}
	s, err := openStream(r, stream)
	if err != nil {
		return err
	}
	for i := range rows {
		m, err := s.Get(r, api.MsgGetRequest{Seq: rows[i].Seq})
		if err != nil && !errors.Is(err, browse.ErrUnreadable) {
			return err
		}
		if m != nil {
			rows[i].Message = newMessage(m, previewSize)
		}
		first = cmp.Or(first, err)
	}
	return first
}

// deadLetter is a dead letter with the headers that say where it comes from.
type deadLetter struct {
	*message
	// Stream holds the dead letter.
	Stream          string `json:"stream"`
	OriginalSubject string `json:"original_subject"`
	OriginalSeq     string `json:"original_seq"`
	Deliveries      string `json:"deliveries"`
	Reason          string `json:"reason"`
	// SentAgain is when this server's console has last done that.
	SentAgain time.Time `json:"sent_again,omitzero"`
}

// listDeadLetters lists those of one consumer. Others may share its dead-letter subject.
func listDeadLetters(r *request) (any, error) {
	info, err := consumerInfo(r)
	if err != nil {
		return nil, err
	}
	to := info.Config.Metadata[metakey.DeadLetter]
	if to == "" {
		return browse.Page[deadLetter]{Rows: []deadLetter{}}, nil
	}
	var holders api.StreamNamesResponse
	if err := r.conn.JetStream(r, "STREAM.NAMES", api.StreamsRequest{Subject: to}, &holders); err != nil {
		return nil, err
	}
	if len(holders.Streams) == 0 {
		return nil, failure(http.StatusNotFound, "no stream captures the dead-letter subject %q", to)
	}
	s, err := openStream(r, holders.Streams[0])
	if err != nil {
		return nil, err
	}
	q := r.scan(to)
	if r.problem != nil {
		return nil, r.problem
	}
	if s.Info.Config.SubjectTransform != nil { // they may be stored under other subjects
		q.Subject = ""
	}
	return browse.Scan(r, s, q, func(m *api.StoredMsg) (*deadLetter, error) {
		field := func(name string) string { return fmt.Sprintf("%.*s", maxSubject, lastHeader(m.Header, name)) }
		if field(deadStreamHeader) != info.Stream || field(deadConsumerHeader) != info.Name {
			return nil, nil
		}
		shown := newMessage(m, previewSize)
		shown.MayBeMasked = r.mayBeMasked(m, to)
		return &deadLetter{
			message: shown, Stream: holders.Streams[0], Reason: field(deadReasonHeader),
			OriginalSubject: field(deadSubjectHeader), OriginalSeq: field(deadSequenceHeader),
			Deliveries: field(deadDeliveriesHeader), SentAgain: r.resent.at(r.resentKey(holders.Streams[0], m)),
		}, nil
	})
}
