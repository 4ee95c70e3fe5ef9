package online

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/plugins/jetstream/archive"
	"github.com/trellismq/trellis/plugins/mqtt/streamname"
	"github.com/trellismq/trellis/plugins/mqtt/topic"
)

func TestOnlyTheIdentityOfASourceHeaderIsErased(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(5, 6))
	for range 1000 {
		label, rules, identity := randomToken(random), randomToken(random)+" >", randomToken(random)
		block := func(identity string) string {
			return fmt.Sprintf("NATS/1.0\r\nA: b c d e f g\r\n%s: %s 7 %s subject %s\r\nZ: z\r\n\r\n",
				sourceHeader, label, rules, identity)
		}
		isRecreated := random.IntN(4) == 0
		want := block(strings.Repeat(" ", len(identity)))
		if isRecreated {
			want = block(identity)
		}
		got := []byte(block(identity))
		positions := sourcePositions{recreated: map[string]bool{label + " " + rules: isRecreated}}
		positions.eraseIdentity(got)
		if string(got) != want {
			t.Fatalf("got %q, want %q", got, want)
		}
	}
}

func TestOnlyTheNameOfATTLHeaderIsChanged(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(9, 10))
	for range 1000 {
		got, want := "NATS/1.0\r\n", "NATS/1.0\r\n"
		for range random.IntN(6) {
			name := []string{"Nats-TTL", "X-Nats-TTL", "Nats-TTL-X", "A"}[random.IntN(4)]
			value := ": " + []string{"Nats-TTL: 1s", "1s", randomToken(random)}[random.IntN(3)] + "\r\n"
			got += name + value
			if name == "Nats-TTL" {
				name = "Nats-Ttl"
			}
			want += name + value
		}
		block := []byte(got)
		disarmTTL(block)
		if string(block) != want {
			t.Fatalf("%q becomes %q, want %q", got, block, want)
		}
	}
}

func TestASessionIsForeignIfAnyPartOfItIs(t *testing.T) {
	t.Parallel()
	parts := []struct {
		name, value string
		isForeign   bool
	}{
		{"subs", `{"a.b":1}`, false}, {"opts", `{"a.b":{"since":4}}`, false}, {"last_pi", `3`, false},
		{"subs", `{"$MQTT.page.x":1}`, true}, {"opts", `{"a.b":{"since":4,"nl":true}}`, true},
		{"shares", `{"g/a":{}}`, true}, {"expiry", `60`, true}, {"will", `{}`, true}, {"id", `""`, true},
	}
	random := rand.New(rand.NewPCG(7, 8))
	for range 1000 {
		record, want := map[string]json.RawMessage{"id": []byte(`"device"`)}, false
		for _, part := range parts { // a foreign part replaces the plain one of its name
			if random.IntN(8) == 0 {
				record[part.name], want = []byte(part.value), want || part.isForeign
			}
		}
		text, err := json.Marshal(record)
		if got := isForeignSession(&archive.Item{Payload: text}); err != nil || got != want {
			t.Fatalf("%s: got %t, %v", text, got, err)
		}
	}
}

func FuzzMessagesOnTheWayBack(f *testing.F) {
	f.Add([]byte("NATS/1.0\r\n" + sourceHeader + ": UP 7 > > up.a abc\r\n\r\n"))
	f.Add([]byte(`{"id":"a","opts":{"a":null}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if !isForeignSession(&archive.Item{Payload: text}) && !json.Valid(text) {
			t.Errorf("%q passes as a session", text)
		}
		var names mqttNames
		for _, stream := range []string{streamname.Sessions, streamname.Messages, streamname.Held} {
			names.add(stream, &archive.Item{Name: string(text), Header: text, Payload: text})
		}
		for _, name := range names.refusedTopics.names {
			if !strings.Contains(name, " ") {
				t.Errorf("%q is listed for %q", name, text)
			}
		}
		if hasOverflowingSchedule(text) && !bytes.Contains(text, []byte("@at ")) {
			t.Errorf("%q passes as a schedule", text)
		}
		disarmed := bytes.Clone(text)
		disarmTTL(disarmed)
		if !bytes.Equal(bytes.ReplaceAll(disarmed, []byte(inertTTLHeader), []byte(ttlHeader)),
			bytes.ReplaceAll(text, []byte(inertTTLHeader), []byte(ttlHeader))) {
			t.Errorf("%q becomes %q", text, disarmed)
		}
		erased := bytes.Clone(text)
		new(sourcePositions).eraseIdentity(erased)
		for i := range text {
			if erased[i] != text[i] && (erased[i] != ' ' || text[i] == '\n' && i > 0 && text[i-1] == '\r') {
				t.Fatalf("%q becomes %q", text, erased)
			}
		}
	})
}

func TestThePlanNamesAMissingTier(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		stream, consumer int // their replicas
		want             string
	}{
		{3, 0, ""}, {3, 3, ""}, {3, 1, `consumer "c" needs the tier R1`}, {1, 0, "has no tier R1"},
	} {
		config := api.StreamConfig{Replicas: c.stream, MaxConsumers: 5}
		consumer := &consumerInfo{Name: "c", config: api.ConsumerConfig{Replicas: c.consumer}}
		limits := targetLimits{account: &api.AccountInfo{Tiers: map[string]api.Usage{"R3": {Limits: api.Unlimited()}}}}
		s := &backStream{
			back: &Back{limits: map[*account]targetLimits{nil: limits}}, config: &config,
			original: view{&streamInfo{config: config}, []*consumerInfo{consumer}},
		}
		err := s.examineLimits(t.Context())
		got := strings.Join(s.problems, "\n")
		if err != nil || !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
}

func TestExactlyTheFiltersWithASpaceAreListed(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(13, 14))
	pieces := []string{"a", " ", ".", "%20", "/", "é", " fwc"}
	for range 1000 {
		filter := "x"
		for range random.IntN(6) {
			filter += pieces[random.IntN(len(pieces))]
		}
		filter += []string{"", "/+", "/#"}[random.IntN(3)]
		stored, err := topic.FilterSubject(filter)
		if err != nil {
			t.Fatal(err)
		}
		var names mqttNames
		record := fmt.Appendf(nil, `{"id":"a","subs":{%q:1}}`, stored)
		names.add(streamname.Sessions, &archive.Item{Name: sessionPrefix + "hash", Payload: record})
		var want []string
		if strings.Contains(filter, " ") {
			want = []string{filter}
		}
		if got := names.refusedTopics.names; !slices.Equal(got, want) {
			t.Fatalf("the filter %q is listed as %q", filter, got)
		}
	}
}
