package backend

import (
	"cmp"
	"fmt"
	"net/http"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// skipAck ends the deliveries of a message. Its reason appears in the advisory and in the dead letter.
const skipAck = "+TERM skipped in the console"

// deadLetterState is the state of a pending message that is being published as a dead letter.
const deadLetterState = "dead_letter"

// pendingMessage is an entry of CONSUMER.UNACKED.
type pendingMessage struct {
	Seq        uint64 `json:"stream_seq"`
	State      string `json:"state"`
	AckSubject string `json:"ack_subject"`
}

// firstPending returns a consumer's first pending message from a sequence on. Its sequence is 0 if there is none.
func firstPending(r *request, a *actionRequest, from uint64) (pendingMessage, error) {
	var response struct {
		api.Response
		Messages []pendingMessage `json:"messages"`
	}
	request := map[string]any{"seq": from, "limit": 1, "ack_subjects": true}
	err := r.conn.JetStream(r, "CONSUMER.UNACKED."+a.Stream+"."+a.Consumer, request, &response)
	if err != nil || len(response.Messages) == 0 {
		return pendingMessage{}, err
	}
	return response.Messages[0], nil
}

func targetConsumer(r *request, a *actionRequest) (*api.ConsumerInfo, error) {
	if err := cmp.Or(checkName("stream", a.Stream), checkName("consumer", a.Consumer)); err != nil {
		return nil, err
	}
	return readConsumer(r, a.Stream, a.Consumer)
}

// skip terminates one pending message, as its client could.
func skip(r *request, a *actionRequest) (string, error) {
	info, err := targetConsumer(r, a)
	if err != nil {
		return "", err
	}
	from := a.Seq
	switch info.Config.AckPolicy {
	case api.AckExplicit:
	case api.AckAll:
		from = 0
	default:
		return "", invalid("this consumer takes no acknowledgements of single messages; reset it instead")
	}
	m, err := firstPending(r, a, from)
	switch {
	case err != nil:
		return "", err
	case m.Seq != 0 && m.Seq < a.Seq:
		return "", failure(http.StatusConflict, "with the ack policy all, this would also skip the earlier "+
			"messages; skip message %d first", m.Seq)
	case m.Seq == 0 || m.Seq != a.Seq:
		return "", failure(http.StatusConflict, "message %d is not pending; nothing was skipped", a.Seq)
	case m.State == deadLetterState:
		return "", failure(http.StatusConflict, "message %d waits until a stream stores its dead letter", a.Seq)
	}
	if _, err := r.conn.Request(r, &nats.Msg{Subject: m.AckSubject, Data: []byte(skipAck)}); err != nil {
		return "", err
	}
	m, err = firstPending(r, a, a.Seq)
	switch {
	case err != nil:
		return "", fmt.Errorf("message %d may be skipped, but the check has failed: %w", a.Seq, err)
	case m.Seq == a.Seq && m.State != deadLetterState:
		return "", failure(http.StatusConflict, "message %d is still pending", a.Seq)
	}
	return fmt.Sprintf("Skipped message %d.", a.Seq), nil
}

// reset makes a consumer continue at a sequence.
func reset(r *request, a *actionRequest) (string, error) {
	if a.Seq == 0 {
		return "", invalid("a reset needs the sequence of the next message, at least 1")
	}
	if _, err := targetConsumer(r, a); err != nil { // the reset of an unknown consumer gets no response
		return "", err
	}
	s, err := openStream(r, a.Stream)
	if err != nil {
		return "", err
	}
	if last := s.Info.State.LastSeq; a.Seq > last+1 {
		return "", invalid("the stream ends at message %d, so a reset to %d would skip future messages", last, a.Seq)
	}
	var response api.ConsumerResetResponse
	request := api.ConsumerResetRequest{Sequence: a.Seq}
	err = r.conn.JetStream(r, "CONSUMER.RESET."+a.Stream+"."+a.Consumer, request, &response)
	return fmt.Sprintf("The consumer continues at message %d.", response.Sequence), err
}
