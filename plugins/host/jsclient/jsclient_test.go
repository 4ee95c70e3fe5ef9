package jsclient

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// answering returns a client whose requests all get one response.
func answering(response string) Client {
	return Client{Transport: func(Operation, string, []byte) ([]byte, error) { return []byte(response), nil }}
}

func refusing(code int, description string) Client {
	return answering(fmt.Sprintf(`{"error":{"code":400,"err_code":%d,"description":%q}}`, code, description))
}

func TestRequestsNameTheirDomainAndTarget(t *testing.T) {
	t.Parallel()
	var got []string
	c := Client{Transport: func(_ Operation, subject string, _ []byte) ([]byte, error) {
		got = append(got, subject)
		return []byte(`{"config":{}}`), nil
	}}
	_, unnamed := c.CreateConsumer("S", &api.ConsumerConfig{})
	c.Domain = "hub"
	_, named := c.CreateConsumer("S", &api.ConsumerConfig{Durable: "d", Name: "d"})
	err := errors.Join(unnamed, named, c.Call(StreamNames, "", nil, nil))
	want := []string{"$JS.API.CONSUMER.CREATE.S", "$JS.hub.API.CONSUMER.CREATE.S.d", "$JS.hub.API.STREAM.NAMES"}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
}

func TestMissingMessagesAndConsumersAreNoErrors(t *testing.T) {
	t.Parallel()
	m, getErr := refusing(10037, "no message found").Message("S", api.MsgGetRequest{Seq: 1})
	info, infoErr := refusing(10014, "consumer not found").ConsumerInfo("S", "c")
	err := errors.Join(getErr, infoErr,
		refusing(10014, "consumer not found").DeleteConsumer("S", "c"),
		refusing(10043, "sequence 1 not found").DeleteMessage("S", 1),
		refusing(10057, "no message found").DeleteMessage("S", 1))
	if m != nil || info != nil || err != nil {
		t.Errorf("got %v, %v, %v", m, info, err)
	}
	if err := refusing(10057, "disk failure").DeleteMessage("S", 1); !errors.Is(err, api.ErrStreamMsgDeleteFailed) {
		t.Errorf("a failed deletion gives %v", err)
	}
}

func TestResponseWithoutItsContentIsRefused(t *testing.T) {
	t.Parallel()
	for _, response := range []string{"", "+OK", "{}", "null"} {
		_, streamErr := answering(response).StreamInfo("S")
		_, consumerErr := answering(response).ConsumerInfo("S", "c")
		if !errors.Is(streamErr, api.ErrMalformedResponse) || !errors.Is(consumerErr, api.ErrMalformedResponse) {
			t.Errorf("%q gives %v and %v", response, streamErr, consumerErr)
		}
	}
}

func TestDeliveriesAndAcknowledgementsAreReadAsWritten(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(35, 2))
	number := func() uint64 { return r.Uint64() >> (1 + r.IntN(63)) }
	for range 1000 {
		want := Delivery{[]byte("C"), number(), number(), number(), number()}
		numbers := fmt.Sprintf("%d.%d.%d.%d.0", want.Deliveries, want.StreamSeq, want.ConsumerSeq, want.StoredAt)
		for _, format := range []string{"$JS.ACK.S.C.%s", "$JS.ACK._.hash.S.C.%s", "$JS.ACK.d.hash.S.C.%s.token"} {
			reply := fmt.Appendf(nil, format, numbers)
			if got, ok := ParseDelivery(reply); !ok || !reflect.DeepEqual(got, want) {
				t.Fatalf("%s is read as %+v, %v", reply, got, ok)
			}
			if got, ok := ParseDelivery(reply[1:]); ok {
				t.Fatalf("%s is read as %+v", reply[1:], got)
			}
		}
		body := fmt.Appendf(nil, `{"stream":"error","domain":"d","seq":%d}`, want.StreamSeq)
		ack, err := ParsePubAck(body)
		if err != nil || ResponseError(body) != nil || ack.Seq != want.StreamSeq || ack.Domain != "d" {
			t.Fatalf("%s is read as %+v, %v", body, ack, err)
		}
	}
}

func FuzzResponses(f *testing.F) {
	f.Add([]byte("$JS.ACK.d.h.S.C.1.2.3.4.5"))
	f.Add([]byte(`{"error":{"code":503,"err_code":10077,"description":"x"},"stream":"S","seq":0}`))
	f.Add([]byte(`{"config":{"ack_policy":"explicit"},"delivered":{"stream_seq":1}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if d, _ := ParseDelivery(data); bytes.Contains(d.Consumer, []byte(".")) || d.StreamSeq >= 1<<63 {
			t.Errorf("invalid delivery %+v", d)
		}
		if _, err := ParsePubAck(data); err == nil && ResponseError(data) != nil {
			t.Error("an acknowledgement with an error is accepted")
		}
		info, err := answering(string(data)).CreateConsumer("S", &api.ConsumerConfig{})
		if err == nil && info.Config == nil {
			t.Error("a consumer without a configuration is accepted")
		}
	})
}
