package mqttcopy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/trellismq/trellis/internal/base/header"
)

func TestOriginals(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]string{
		"a": `[]`, "$MQTT.msgs.": `[]`, "$MQTT.sess.a": `[]`, Messages + Withheld: `[]`,
		"$MQTT.msgs.a.b": `["a.b"]`, "$sparkplug.certificates.a": `["a"]`,
		"$MQTT.rmsgs.$sparkplug.certificates.a": `["$sparkplug.certificates.a" "a"]`,
	} {
		if got := fmt.Sprintf("%q", slices.Collect(Originals([]byte(name)))); got != want {
			t.Errorf("%q: got %s, want %s", name, got, want)
		}
	}
}

// checkBlock verifies that rewriting a valid block keeps it valid, and changes nothing the second time.
func checkBlock(t *testing.T, block []byte) {
	ServedElsewhere(block, "c")
	announced, qualified := Reannounce(block), QualifyID(block, "d")
	if !header.Valid(block) {
		return
	}
	if !header.Valid(announced) || string(Reannounce(announced)) != string(announced) {
		t.Fatalf("%q was announced as %q", block, announced)
	}
	if value := header.Get(block, pubField); len(value) > 0 && value[0] == '1' && !Announced(announced) {
		t.Fatalf("%q is not announced as %q", block, announced)
	}
	if !header.Valid(qualified) || string(QualifyID(qualified, "e")) != string(qualified) {
		t.Fatalf("%q was qualified as %q", block, qualified)
	}
}

func TestRandomBlocksStayValid(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	names := []string{pubField, idField, ShareField, DomainField, "Other"}
	values := []string{"", "0", " 1", "25", "q2-7", " q2-7-x", "c.d", "d"}
	for range 5000 {
		block := header.VersionLine
		for range random.IntN(4) {
			block += names[random.IntN(len(names))] + ":" + values[random.IntN(len(values))] + "\r\n"
		}
		checkBlock(t, []byte(block+"\r\n"))
	}
}

func FuzzBlock(f *testing.F) {
	f.Add([]byte("NATS/1.0\r\nA: b\r\nNmqtt-Pub: 2\r\nNats-Msg-Id:q2-1\r\nNmqtt-Share: c.d\r\nNmqtt-Domain: e\r\n\r\n"))
	f.Fuzz(checkBlock)
}
