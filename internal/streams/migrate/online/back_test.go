package online

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/archive"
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
