package wire

import (
	"bytes"
	"slices"
	"testing"

	"github.com/nats-io/stan.go/pb"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func marshal(t interface{ Fatal(...any) }, m interface{ Marshal() ([]byte, error) }) []byte {
	data, err := m.Marshal()
	if err != nil {
		t.Fatal(err)
	}
	return data
}

// checkDecoders fails if a decoder accepts data and reads it differently from the published one.
func checkDecoders(t interface{ Fatal(...any) }, data []byte) {
	var ours Publish
	var theirs pb.PubMsg
	if ours.Decode(data) == nil && theirs.Unmarshal(data) == nil {
		got := [][]byte{ours.ClientID, ours.GUID, ours.Channel, ours.Reply, ours.Data, ours.ConnID}
		for i, want := range []string{
			theirs.ClientID, theirs.Guid, theirs.Subject, theirs.Reply, string(theirs.Data), string(theirs.ConnID),
		} {
			if string(got[i]) != want {
				t.Fatal("field", i+1, got[i], want)
			}
		}
	}
	var ack pb.Ack
	name, seq, err := DecodeAck(data)
	if err == nil && ack.Unmarshal(data) == nil && ack != (pb.Ack{Subject: string(name), Sequence: seq}) {
		t.Fatal("ack", name, seq, ack)
	}
	if c, err := DecodeControl(data); err == nil {
		if again, err := DecodeControl(c.Encode()); err != nil || !bytes.Equal(again.Encode(), c.Encode()) {
			t.Fatal("control", c, again, err)
		}
	}
	if names, err := DecodeChannels(data); err == nil {
		var again []byte
		for _, name := range names {
			again = AppendChannel(again, name)
		}
		if !bytes.Equal(again, data) {
			t.Fatal("channels", names)
		}
	}
}

func TestAgreesWithThePublishedMessages(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		a, b := rapid.String().Draw(t, "a"), rapid.String().Draw(t, "b")
		data, n := rapid.SliceOf(rapid.Byte()).Draw(t, "data"), rapid.Uint64().Draw(t, "n")
		count := rapid.Uint32().Draw(t, "count")
		got := [][]byte{
			AppendRedelivery(AppendMessage(nil, n, a, []byte(b), data, int64(n)), count),
			AppendPubAckError(AppendPubAck(nil, []byte(a)), b),
		}
		want := [][]byte{
			marshal(t, &pb.MsgProto{
				Sequence: n, Subject: a, Reply: b, Data: data, Timestamp: int64(n), Redelivered: true, RedeliveryCount: count,
			}),
			marshal(t, &pb.PubAck{Guid: a, Error: b}),
		}
		if !slices.EqualFunc(got, want, bytes.Equal) {
			t.Fatalf("encoded %x, want %x", got, want)
		}
		publish := marshal(t, &pb.PubMsg{ClientID: a, Guid: b, Subject: a + b, Reply: b, Data: data, Sha256: data})
		ack := marshal(t, &pb.Ack{Subject: a, Sequence: n})
		if _, _, err := DecodeAck(ack); err != nil || new(Publish).Decode(publish) != nil {
			t.Fatal("a valid message is refused")
		}
		for _, input := range [][]byte{publish, ack, data, publish[:len(publish)/2]} {
			checkDecoders(t, input)
		}
	})
}

func FuzzDecode(f *testing.F) {
	f.Add(marshal(f, &pb.PubMsg{ClientID: "me", Guid: "g", Subject: "foo", Data: []byte("data")}))
	f.Add(marshal(f, &pb.Ack{Subject: "foo", Sequence: 300}))
	f.Add(Control{Partitioning, "server", AppendChannel(nil, "foo"), "ref"}.Encode())
	f.Fuzz(func(t *testing.T, data []byte) { checkDecoders(t, data) })
}
