package state

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
	"github.com/trellismq/trellis/plugins/host/jsclient"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

func TestHashMatchesNATSServer(t *testing.T) {
	t.Parallel()
	for id, want := range map[string]string{"mq1": "8OAKP91B", "dev1": "LDWVWtTn", "cid-03579431": "1fbmU9bb"} {
		if got := Hash(id); got != want {
			t.Errorf("Hash(%q) = %q, want %q", id, got, want)
		}
	}
}

func randomSubject(r *rand.Rand, tokens ...string) string {
	parts := make([]string, 1+r.IntN(4))
	for i := range parts {
		parts[i] = tokens[r.IntN(len(tokens))]
	}
	return strings.Join(parts, ".")
}

func randomFilter(r *rand.Rand) string {
	return randomSubject(r, "a", "b", "/", "*") + []string{"", ".>"}[r.IntN(2)]
}

func randomMessage(r *rand.Rand) *Message {
	m := &Message{
		Subject: []byte(randomSubject(r, "a", "é", "/", "a:b")), QoS: 2, Retain: r.IntN(2) == 0,
		Payload: fmt.Appendf(nil, "%d\r\n\x00", r.Int()),
	}
	var properties property.Set
	for range r.IntN(4) { // clients may choose the names of this package's fields
		key := []string{"k", fieldSubject, fieldAck, fieldTTL, "a b"}[r.IntN(5)]
		properties.User = append(properties.User,
			property.Pair{Key: []byte(key), Value: []byte(randomSubject(r, "v", "\r\n"))})
	}
	m.Header = property.AppendBlock(nil, m.QoS, m.Retain, &properties, time.Time{})
	return m
}

func userProperties(block []byte) string {
	var s property.Set
	s.Read(block, time.Time{})
	return fmt.Sprintf("%q", s.User)
}

func TestStoredMessagesRoundTrip(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(25, 1))
	a := &account{manager: &Manager{node: "node", config: Config{Topic: strings.ToUpper}}}
	for range 1000 {
		m := randomMessage(r)
		if m.Retain { // as the codec does
			m.Header = property.WithRetainField(m.Header)
		}
		held, err := decodeHeld(appendHeldHeader(nil, m, "user", true), m.Payload)
		if err != nil || !bytes.Equal(held.Subject, m.Subject) || !bytes.Equal(held.Header, m.Header) ||
			held.Retain != m.Retain {
			t.Fatalf("held %+v is read as %+v, %v", m, held, err)
		}

		o := &outgoing{ack: "$JS.ACK.$MQTT_msgs.c.1.2.3.4.5",
			Subject: m.Subject, Header: m.Header, Retain: m.Retain, ID: uint16(1 + r.IntN(65535)),
			SubscriptionIDs: []uint32{1 + r.Uint32N(1<<28-1), 7}[:r.IntN(3)]}
		sent := decodeJournal(appendSentHeader(nil, o, "user"), m.Payload)
		if sent == nil || sent.ID != o.ID || sent.ack != o.ack || sent.Retain != o.Retain ||
			!bytes.Equal(sent.Subject, m.Subject) || !slices.Equal(sent.SubscriptionIDs, o.SubscriptionIDs) ||
			userProperties(sent.Header) != userProperties(m.Header) {
			t.Fatalf("journal record %+v is read as %+v", o, sent)
		}

		qos, cleared := uint8(r.IntN(3)), r.IntN(4) == 0
		from := retainedSource{subject: string(m.Subject), user: "user\r\nNats-Rollup: all"}
		block := a.appendRetainedBlock(nil, from, m.Header, qos, cleared)
		kept, ok := decodeRetained(string(m.Subject), block, m.Payload)
		if !ok || !header.Valid(block) || header.Has(block, "Nats-Rollup") || kept.cleared != cleared ||
			!cleared && (kept.qos != qos || userProperties(kept.header) != userProperties(m.Header)) {
			t.Fatalf("retained record %q is read as %+v, %v", block, kept, ok)
		}
	}
}

func TestSessionRecordsRoundTrip(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(25, 2))
	for range 500 {
		want := &record{ID: randomSubject(r, `"`, "é", " ", "*"), LastID: uint16(r.Uint32())}
		want.setExpiry([]uint32{0, 1, r.Uint32(), NeverExpires}[r.IntN(4)])
		for range r.IntN(4) {
			filter := randomFilter(r)
			put(&want.Subs, filter, uint8(r.IntN(3)))
			put(&want.Shares, shareKey("g", filter), filterOptions{QoS: 1, ID: r.Uint32()})
			for key, subject := range consumerFilters(filter) {
				if filterOf(key) != filter {
					t.Fatalf("consumer %q belongs to %q, want %q", key, filterOf(key), filter)
				}
				put(&want.Consumers, key, &api.ConsumerConfig{Durable: "d", DeliverSubject: "$MQTT.sub.x", FilterSubject: subject})
			}
		}
		if r.IntN(2) == 0 {
			want.Disconnected = time.Unix(r.Int64N(1<<32), 0).UTC()
			want.Will = &storedWill{Due: want.Disconnected, Messages: []willMessage{{Payload: []byte{0, 255}}}}
		}
		data, _ := json.Marshal(want)
		if got, err := decodeRecord(data); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%s is read as %+v, %v", data, got, err)
		}
	}
}

func TestIndexMatchesLikeFilters(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(25, 3))
	var index indexNode
	model := map[string]*retainedMessage{}
	for range 3000 {
		name := randomSubject(r, "a", "b", "/")
		m := &retainedMessage{subject: name}
		if r.IntN(3) == 0 {
			m = nil
		}
		if previous := index.set(name, m); previous != model[name] {
			t.Fatalf("%s replaced %v, want %v", name, previous, model[name])
		}
		model[name] = m
		filter := randomFilter(r)
		var got, want []string
		for _, m := range index.appendMatches(nil, filter) {
			got = append(got, m.subject)
		}
		for name, m := range model {
			if m != nil && topic.Matches(filter, name) {
				want = append(want, name)
			}
		}
		slices.Sort(got)
		if slices.Sort(want); !slices.Equal(got, want) {
			t.Fatalf("%s matches %q, want %q", filter, got, want)
		}
	}
	for name := range model {
		index.set(name, nil)
	}
	if len(index.children) != 0 {
		t.Errorf("the empty index has %d nodes at its root", len(index.children))
	}
}

func FuzzStoredRecords(f *testing.F) {
	f.Add([]byte("NATS/1.0\r\nNmqtt-Pub:25\r\nNmqtt-Subject:a.b\r\nNmqtt-Sent:7\r\nNmqtt-RFlags:3\r\n\r\n"),
		[]byte("x"))
	f.Add([]byte{}, []byte(`{"subject":"a","msg":"eA==","flags":3}`))
	f.Add([]byte{},
		[]byte(`{"id":"a","subs":{"a.>":1},"cons":{"a.>":{"durable_name":"d","deliver_subject":"s"},"b":null}}`))
	f.Fuzz(func(t *testing.T, block, body []byte) {
		if m, err := decodeHeld(block, body); err == nil && (!sendable(m.Subject) || !header.Valid(m.Header)) {
			t.Errorf("held message %+v cannot be published", m)
		}
		if o := decodeJournal(block, body); o != nil &&
			(o.ID == 0 || o.ack != "" && !strings.HasPrefix(o.ack, jsclient.AckPrefix)) {
			t.Errorf("invalid journal record %+v", o)
		}
		if m, ok := decodeRetained("a", block, body); ok && (m.qos > 2 || !m.cleared && len(m.payload) == 0) {
			t.Errorf("invalid retained message %+v", m)
		}
		r, err := decodeRecord(body)
		if err != nil {
			return
		}
		first, err := json.Marshal(r)
		if err != nil {
			return // a time that JSON cannot hold
		}
		again, err := decodeRecord(first)
		if second, _ := json.Marshal(again); err != nil || !bytes.Equal(first, second) {
			t.Errorf("%s is stored again as %s, %v", first, second, err)
		}
	})
}
