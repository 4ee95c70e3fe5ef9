package property

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/header"
)

var now = time.Unix(1_700_000_000, 0)

// checkRoundTrip verifies that properties make a valid block without a forged field, and are read back unchanged.
func checkRoundTrip(t *testing.T, key, value string, correlation []byte, expiry uint32) {
	if !ValidString([]byte(key)) || !ValidString([]byte(value)) || len(correlation) > maxString {
		return
	}
	pair := Pair{[]byte(key), []byte(value)}
	sent := Set{HasExpiry: true, Expiry: expiry, CorrelationData: append([]byte{}, correlation...), User: []Pair{pair, pair}}
	block := AppendBlock(nil, 1, true, &sent, now)
	fields := 0
	for name := range header.Fields(block) {
		if fields++; fields > 3 && reserved(name) && string(name) != UserProperty {
			t.Fatalf("forged field in %q", block)
		}
	}
	qos, retain, ok := Published(block)
	if !header.Valid(block) || fields != 5 || qos != 1 || !retain || !ok {
		t.Fatalf("block %q", block)
	}
	var got Set
	if !got.Read(block, now) || fmt.Sprint(got) != fmt.Sprint(sent) {
		t.Fatalf("%v became %q, and then %v", sent, block, got)
	}
	if value == "" || !SingleLine(pair.Value) || strings.ContainsAny(value, "+#") {
		return
	}
	sent = Set{ContentType: pair.Value, ResponseTopic: pair.Value}
	block = AppendBlock(nil, 0, false, &sent, now)
	if !got.Read(block, now) || !header.Valid(block) || fmt.Sprint(got) != fmt.Sprint(sent) {
		t.Fatalf("%v became %q, and then %v", sent, block, got)
	}
}

func TestRandomPropertiesRoundTrip(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	parts := strings.Split("a,b,Nats-,nmqtt-,Pub,content-type,:, ,\t,\r\n,\n,é,.", ",")
	text := func() (s string) {
		for range random.IntN(4) {
			s += parts[random.IntN(len(parts))]
		}
		return s
	}
	for range 5000 {
		checkRoundTrip(t, text(), text(), []byte(text()), random.Uint32())
	}
}

func TestExpiry(t *testing.T) {
	t.Parallel()
	for fields, want := range map[string]string{
		"Nats-TTL: 90":    "true true 90",
		"Nats-TTL: 2m":    "true true 120",
		"Nats-TTL: never": "true false 0",
		"Nmqtt-Expires: 1700000005\r\nNats-TTL: 60": "true true 5",
		"Nmqtt-Expires: 1699999999":                 "false true 0",
	} {
		var s Set
		live := s.Read([]byte(header.VersionLine+fields+"\r\n\r\n"), now)
		if got := fmt.Sprint(live, s.HasExpiry, s.Expiry); got != want {
			t.Errorf("%q: got %s, want %s", fields, got, want)
		}
	}
}

func FuzzProperties(f *testing.F) {
	f.Add("Nats-Rollup", "a\r\nb: c", []byte("NATS/1.0\r\nNmqtt-User-Property: YQ.Yg\r\nk: \xff\r\n\r\n"), uint32(1))
	f.Fuzz(func(t *testing.T, key, value string, block []byte, expiry uint32) {
		checkRoundTrip(t, key, value, block, expiry)
		var s Set
		s.Read(block, now)
		Published(block)
		for _, p := range append(s.User, Pair{s.ContentType, s.ResponseTopic}) {
			if !ValidString(p.Key) || !ValidString(p.Value) {
				t.Fatalf("%q gave the strings %q", block, p)
			}
		}
	})
}
