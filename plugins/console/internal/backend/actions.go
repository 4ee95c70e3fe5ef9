package backend

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/plugins/console/internal/backend/userconn"
	deploy "github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// actions returns the actions by the names that they have in paths and events.
func actions() map[string]action {
	return map[string]action{
		"publish":    publish,
		"put_key":    putKey,
		"delete_key": deleteKey,
		"pause":      pause,
		"resume":     resume,
		"skip":       skip,
		"reset":      reset,
		"resend":     resend,
		"purge":      purge,
		"step_down":  stepDown,
		"rollback":   rollback,
		"close":      closeConnection,
	}
}

// messageOf returns the message that the user has entered.
func messageOf(a *actionRequest) (*nats.Msg, error) {
	if err := checkLiteral("subject", a.Subject); err != nil {
		return nil, err
	}
	m := &nats.Msg{Subject: a.Subject, Header: nats.Header{}, Data: a.Payload}
	for _, field := range a.Headers {
		if err := checkHeader(field[0], field[1]); err != nil {
			return nil, err
		}
		m.Header.Add(field[0], field[1])
	}
	return m, nil
}

// publish publishes a message. If the request names a stream, it waits for that stream's acknowledgement.
func publish(r *request, a *actionRequest) (string, error) {
	m, err := messageOf(a)
	if err != nil {
		return "", err
	}
	if a.Stream == "" {
		return fmt.Sprintf("Published %d bytes.", len(a.Payload)), r.conn.Publish(r, m)
	}
	return storeIn(r, a.Stream, m)
}

func checkHeader(name, value string) error {
	illegal := func(r rune) bool { return r <= ' ' || r > '~' || strings.ContainsRune(`"(),/:;<=>?@[\]{}`, r) }
	if name == "" || strings.ContainsFunc(name, illegal) || strings.ContainsAny(value, "\r\n\x00") {
		return invalid("the header %.100q has an invalid name or value", name)
	}
	return nil
}

// publishAck is a stream's response to a message.
type publishAck struct {
	api.Response
	Stream    string `json:"stream"`
	Seq       uint64 `json:"seq"`
	Duplicate bool   `json:"duplicate"`
	DroppedBy string `json:"dropped_by"`
}

// store publishes a message, and waits until a stream has stored it.
func store(r *request, m *nats.Msg) (ack publishAck, err error) {
	response, err := r.conn.Request(r, m)
	switch {
	case errors.Is(err, userconn.ErrNoResponders):
		return ack, failure(http.StatusConflict, "no stream has taken the message on %q", m.Subject)
	case err != nil:
		return ack, err
	case json.Unmarshal(response.Data, &ack) == nil && ack.Error != nil:
		return ack, ack.Error
	case ack.DroppedBy != "":
		return ack, failure(http.StatusConflict, "not stored: the transform %q has dropped the message", ack.DroppedBy)
	case ack.Stream == "":
		return ack, failure(http.StatusConflict, "a subscriber has responded in place of a stream; "+
			"check whether the message is stored")
	}
	return ack, nil
}

func storeIn(r *request, stream string, m *nats.Msg) (string, error) {
	if err := checkName("stream", stream); err != nil {
		return "", err
	}
	m.Header.Set(nats.ExpectedStreamHdr, stream)
	ack, err := store(r, m)
	if ack.Duplicate {
		return describeDuplicate(stream, ack.Seq), err
	}
	return fmt.Sprintf("Stored as message %d of stream %s.", ack.Seq, stream), err
}

func describeDuplicate(stream string, seq uint64) string {
	return fmt.Sprintf("Not stored again: stream %s already has it as message %d.", stream, seq)
}

func putKey(r *request, a *actionRequest) (string, error) {
	if a.Seq != 0 && !a.DespiteMask {
		if err := checkUnmasked(r, a); err != nil {
			return "", err
		}
	}
	ack, err := writeKey(r, a, &nats.Msg{Header: nats.Header{}, Data: a.Payload})
	return fmt.Sprintf("Stored as revision %d.", ack.Seq), err
}

// checkUnmasked returns an error if the revision that an edit replaces may have reached the user in another form.
func checkUnmasked(r *request, a *actionRequest) error {
	if err := checkName("bucket", a.Bucket); err != nil {
		return err
	}
	key := kvSubject(a.Bucket, a.Key)
	m, err := getMessage(r, kvStreamPrefix+a.Bucket, a.Seq)
	switch {
	case err == nil:
	case statusOf(err) == http.StatusNotFound, statusOf(err) == http.StatusForbidden: // nothing was shown
		m = &api.StoredMsg{Subject: key}
	default:
		return err
	}
	if r.mayBeMasked(m, key) {
		return failure(http.StatusConflict, "a transform may mask this value, so an edit could store the mask; "+
			"nothing was written. Open the key again, and enter the whole new value")
	}
	return nil
}

func deleteKey(r *request, a *actionRequest) (string, error) {
	ack, err := writeKey(r, a, &nats.Msg{Header: nats.Header{"KV-Operation": {"DEL"}}})
	return fmt.Sprintf("Deleted with revision %d.", ack.Seq), err
}

// writeKey replaces the revision that the user has seen, or creates the key if that is 0.
func writeKey(r *request, a *actionRequest, m *nats.Msg) (publishAck, error) {
	if err := cmp.Or(checkName("bucket", a.Bucket), checkKey(a.Key)); err != nil {
		return publishAck{}, err
	}
	m.Subject = kvSubject(a.Bucket, a.Key)
	if r.conn.Domain() != "" { // a bucket's own subjects do not leave its domain
		m.Subject = r.conn.APISubject(m.Subject)
	}
	m.Header.Set(nats.ExpectedLastSubjSeqHdr, strconv.FormatUint(a.Seq, 10))
	ack, err := store(r, m)
	switch {
	case !errors.Is(err, api.ErrStreamWrongLastSequence):
	case a.Seq == 0:
		err = failure(http.StatusConflict, "the key exists or has a history; open it to edit it")
	default:
		err = failure(http.StatusConflict, "the key has changed since revision %d; nothing was written", a.Seq)
	}
	return ack, err
}

// checkKey refuses a key that client libraries could not read.
func checkKey(key string) error {
	illegal := func(r rune) bool {
		return r > unicode.MaxASCII || !unicode.IsLetter(r) && !strings.ContainsRune("0123456789-/_=.", r)
	}
	if strings.ContainsFunc(key, illegal) {
		return invalid("the key %.100q may have only letters, digits and - / _ = .", key)
	}
	return checkLiteral("key", key)
}

func pause(r *request, a *actionRequest) (string, error) {
	if a.Until.IsZero() {
		return "", invalid("a pause needs the time at which it ends")
	}
	response, err := setPause(r, a, a.Until)
	if err == nil && !response.Paused {
		err = invalid("that time has passed, so the consumer is not paused")
	}
	return "Paused until " + a.Until.UTC().Format(time.RFC3339) + ".", err
}

func resume(r *request, a *actionRequest) (string, error) {
	_, err := setPause(r, a, time.Time{})
	return "Resumed.", err
}

func setPause(r *request, a *actionRequest, until time.Time) (response api.ConsumerPauseResponse, err error) {
	if err := cmp.Or(checkName("stream", a.Stream), checkName("consumer", a.Consumer)); err != nil {
		return response, err
	}
	request := api.ConsumerPauseRequest{PauseUntil: until}
	err = r.conn.JetStream(r, "CONSUMER.PAUSE."+a.Stream+"."+a.Consumer, request, &response)
	return response, err
}

func purge(r *request, a *actionRequest) (string, error) {
	err := checkName("stream", a.Stream)
	if err == nil && a.Subject != "" {
		err = checkFilter("subject", a.Subject)
	}
	if err != nil {
		return "", err
	}
	var response api.PurgeResponse
	err = r.conn.JetStream(r, "STREAM.PURGE."+a.Stream, api.PurgeRequest{Subject: a.Subject, Keep: a.Keep}, &response)
	return fmt.Sprintf("Messages purged: %d.", response.Purged), err
}

// stepDown makes the leader of a stream step down, or without a stream the meta leader.
func stepDown(r *request, a *actionRequest) (string, error) {
	operation, err := "STREAM.LEADER.STEPDOWN."+a.Stream, checkName("stream", a.Stream)
	switch {
	case a.Stream == "" && r.identity.System:
		operation = "META.LEADER.STEPDOWN"
	case a.Stream == "":
		return "", errNotSystem
	case err != nil:
		return "", err
	}
	return "The leader has stepped down.", r.conn.JetStream(r, operation, nil, new(api.SuccessResponse))
}

func rollback(r *request, a *actionRequest) (string, error) {
	request := deploy.Request{Name: a.Transform, Owner: a.Owner, To: a.Version}
	result, err := client.New(r.conn.NATS()).Rollback(r, request)
	if err != nil {
		return "", err
	}
	if result.Current == nil {
		return "Rolled back; no version runs.", nil
	}
	if result.Unchanged {
		return fmt.Sprintf("The servers had already rolled back to version %d.", result.Current.Number), nil
	}
	servers := strings.Join(result.Servers, ", ")
	return fmt.Sprintf("Rolled back to version %d on %s.", result.Current.Number, servers), nil
}
