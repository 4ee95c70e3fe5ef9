package packet

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	v5 "github.com/eclipse/paho.golang/packets"
	v3 "github.com/eclipse/paho.mqtt.golang/packets"

	"github.com/trellismq/trellis/plugins/mqtt/internal/property"
)

func randomPublish(random *rand.Rand, v Version) *Publish {
	text := func() []byte { return []byte(strings.Repeat("é/", 1+random.IntN(70))) }
	maybe := func() []byte { return [][]byte{nil, text()}[random.IntN(2)] }
	p := &Publish{QoS: byte(random.IntN(3)), Retain: random.IntN(2) == 0, Topic: text(), Payload: maybe()}
	if p.QoS > 0 {
		p.ID, p.Dup = uint16(1+random.IntN(65535)), random.IntN(2) == 0
	}
	if v == V5 {
		p.Alias = uint16(random.IntN(3))
		p.Properties = property.Set{ContentType: maybe(), ResponseTopic: maybe(), CorrelationData: maybe()}
		if s := &p.Properties; random.IntN(2) == 0 {
			s.HasFormat, s.Format, s.HasExpiry, s.Expiry = true, byte(random.IntN(2)), true, random.Uint32()
		}
		for range random.IntN(3) {
			p.Properties.User = append(p.Properties.User, property.Pair{Key: text(), Value: maybe()})
		}
	}
	return p
}

// throughLibrary decodes a packet with Paho and encodes it again.
func throughLibrary(v Version, encoded []byte) (string, error) {
	if v == V5 {
		p, err := v5.ReadPacket(bytes.NewReader(encoded))
		if err != nil {
			return "", err
		}
		return encode5(p), nil
	}
	p, err := v3.ReadPacket(bytes.NewReader(encoded))
	if err != nil {
		return "", err
	}
	return encode311(p), nil
}

func TestPublishAndAcksAgreeWithPaho(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 2000 {
		v := V311 + Version(i%2)
		sent := randomPublish(random, v)
		encoded := sent.Append(nil, v)
		again, err := throughLibrary(v, encoded)
		if err != nil || len(encoded) != sent.Size(v) || len(again) != len(encoded) {
			t.Fatalf("%v: % x became % x (%v)", sent, encoded, again, err)
		}
		var got Publish
		h, _ := ReadHeader([]byte(again))
		if err := got.Read(v, h.Flags, []byte(again[h.Start:])); err != nil || fmt.Sprint(&got) != fmt.Sprint(sent) {
			t.Fatalf("got %v (%v), want %v", got, err, sent)
		}

		kind, id, code := TypePuback+Type(random.IntN(4)), uint16(1+random.IntN(65535)), Code(random.IntN(2)*0x92)
		if again, err = throughLibrary(v, AppendAck(nil, v, kind, id, code)); err != nil {
			t.Fatal(err)
		}
		h, _ = ReadHeader([]byte(again))
		gotID, gotCode, failure := ReadAck([]byte(again[h.Start:]))
		if h.Type != kind || h.Check(v) != nil || failure != nil || gotID != id || v == V5 && gotCode != code {
			t.Fatalf("%s %d %#x became % x", kind, id, code, again)
		}
	}
}

func TestPlainPublishDoesNotAllocate(t *testing.T) {
	encoded := (&Publish{Topic: []byte("a/b"), Payload: []byte("x")}).Append(nil, V5)
	out := make([]byte, 0, 64)
	if n := testing.AllocsPerRun(10, func() {
		var p Publish
		_ = p.Read(V5, 0, encoded[2:])
		out = p.Append(out[:0], V5)
	}); n > 0 || !bytes.Equal(out, encoded) {
		t.Errorf("%v allocations, % x", n, out)
	}
}

var seeds = []string{
	"\x10\x19\x00\x04MQTT\x04\xce\x00\x3c\x00\x02id\x00\x01t\x00\x00\x00\x01u\x00\x01p",
	"\x10\x1f\x00\x04MQTT\x05\x06\x00\x00\x07\x21\x00\x01\x15\x00\x01m\x00\x00\x05\x18\x00\x00\x00\x01\x00\x01t\x00\x00",
	"\x32\x11\x00\x01t\x00\x01\x0a\x23\x00\x01\x26\x00\x01k\x00\x01vx",
	"\x82\x09\x00\x01\x02\x0b\x01\x00\x01#\x2d", "\x82\x06\x00\x01\x00\x01#\x01",
	"\xa2\x06\x00\x01\x00\x00\x01#", "\xa2\x05\x00\x01\x00\x01#",
	"\x50\x08\x00\x01\x80\x04\x1f\x00\x01r", "\xe0\x07\x04\x05\x11\x00\x00\x00\x01", "\xf0\x06\x18\x04\x15\x00\x01m",
}

// decode reads a packet as a server does, and reports whether it is valid. A valid PUBLISH must be so for Paho too.
func decode(t *testing.T, v Version, p []byte) bool {
	if len(p) == 0 {
		return false
	}
	h, err := ReadHeader(p)
	if err != nil || h.Start == 0 || h.Size > len(p) || h.Check(v) != nil {
		return false
	}
	switch body := p[h.Start:h.Size:h.Size]; h.Type {
	case TypeConnect:
		_, err = ReadConnect(body)
	case TypePublish:
		var publish Publish
		if err = publish.Read(v, h.Flags, body); err == nil && property.ValidString(publish.Topic) {
			if _, err := throughLibrary(v, publish.Append(nil, v)); err != nil {
				t.Fatalf("% x: %v", p, err)
			}
		}
	case TypeSubscribe:
		_, err = ReadSubscribe(v, body)
	case TypeUnsubscribe:
		_, _, err = ReadUnsubscribe(v, body)
	case TypeDisconnect, TypeAuth:
		_, err = ReadReason(h.Type, body)
	case TypePuback, TypePubrec, TypePubrel, TypePubcomp:
		_, _, err = ReadAck(body)
	}
	if err != nil && (!err.Code.Failed() || !property.ValidString([]byte(err.Text))) {
		t.Fatalf("% x: error %#v", p, err)
	}
	return err == nil
}

func TestDamagedPacketsFailCleanly(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for _, seed := range seeds {
		if !decode(t, V311, []byte(seed)) && !decode(t, V5, []byte(seed)) {
			t.Errorf("% x is refused", seed)
		}
		for i := range 2000 {
			p := []byte(seed)
			for range 1 + random.IntN(3) {
				p[random.IntN(len(p))] = byte(random.IntN(256) >> random.IntN(8))
			}
			decode(t, V311+Version(i%2), p)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range seeds {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, p []byte) {
		decode(t, V311, p)
		decode(t, V5, p)
	})
}
