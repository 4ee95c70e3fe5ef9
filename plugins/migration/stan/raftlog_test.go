package stan

import (
	"bytes"
	"encoding/binary"
	"hash/fnv"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func operation(kind uint64, field int, body []byte) []byte {
	values := make([]any, field)
	values[0], values[field-1] = kind, string(body)
	return encode(values...)
}

func connectOp(client string) []byte {
	return operation(opConnect, 7, encode(string(encode(client, "heartbeats"))))
}

// subscribeOp subscribes the durable "d" to foo, with the client's ID as its ack inbox.
func subscribeOp(client, queue string) []byte {
	request := encode(client, "foo", queue, "inbox", uint64(9), uint64(30), "d")
	return operation(opSubscribe, 3, encode(string(request), client))
}

func updateOp(client string, sent, acknowledged []byte) []byte { // small sequences are their own packed encoding
	return operation(opSendAndAck, 5, encode("foo", client, string(sent), string(acknowledged)))
}

func disconnectOp(client string) []byte { return operation(opDisconnect, 8, encode(client)) }

// boltDatabase returns a database whose log is a branch page with one leaf for each operation.
func boltDatabase(operations ...[]byte) []byte {
	const size = 1024
	db := make([]byte, (4+len(operations))*size)
	header := func(id int, kind uint16, count int) []byte {
		page := db[id*size:]
		little.PutUint64(page, uint64(id))
		little.PutUint16(page[8:], kind)
		little.PutUint16(page[10:], uint16(count))
		return page[boltHeaderSize:]
	}
	leaf := func(id int, key, value []byte) {
		element := header(id, boltLeaf, 1)
		for i, n := range []int{boltElementSize, len(key), len(value)} {
			little.PutUint32(element[4+4*i:], uint32(n))
		}
		copy(element[boltElementSize:], append(key, value...))
	}
	meta, sum := header(1, 4, 0), fnv.New64a() // page 0 is torn
	for i, n := range []uint32{boltMagic, boltVersion, size, 0, 2} {
		little.PutUint32(meta[4*i:], n)
	}
	sum.Write(meta[:boltMetaSize])
	little.PutUint64(meta[boltMetaSize:], sum.Sum64())
	leaf(2, []byte(raftLogBucket), append(little.AppendUint64(nil, 3), make([]byte, 8)...))
	branch := header(3, boltBranch, len(operations))
	for i, op := range operations {
		var value []byte
		codec.NewEncoderBytes(&value, new(codec.MsgpackHandle)).MustEncode(map[string]any{"Index": i + 1, "Data": op})
		little.PutUint64(branch[i*boltElementSize+8:], uint64(4+i))
		leaf(4+i, binary.BigEndian.AppendUint64(nil, uint64(i+1)), value)
	}
	return db
}

func replayed(t *testing.T, db []byte) (l *raftLog, err error) {
	l = &raftLog{clusterState: newClusterState()}
	if l.db, err = openBolt(bytes.NewReader(db), int64(len(db))); err == nil {
		err = l.replay(t.Context(), 0)
	}
	return l, err
}

func TestRaftLogKeepsEveryUnacknowledgedMessageOfAQueueGroup(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(r *rapid.T) {
		log, held := [][]byte{connectOp("a"), subscribeOp("a", "q")}, map[string][]byte{"a": nil}
		var last byte
		var want []uint64
		for range rapid.IntRange(0, 25).Draw(r, "steps") {
			client := rapid.SampledFrom([]string{"a", "b", "c"}).Draw(r, "client")
			switch pending, connected := held[client]; {
			case !connected:
				log, held[client] = append(log, connectOp(client), subscribeOp(client, "q")), nil
			case rapid.Bool().Draw(r, "send"):
				last++
				log, held[client] = append(log, updateOp(client, []byte{last}, nil)), append(pending, last)
				want = append(want, uint64(last))
			case len(pending) > 0 && rapid.Bool().Draw(r, "acknowledge"):
				log, held[client] = append(log, updateOp(client, nil, pending[:1])), pending[1:]
				want = slices.DeleteFunc(want, func(seq uint64) bool { return seq == uint64(pending[0]) })
			default:
				log = append(log, disconnectOp(client))
				delete(held, client)
			}
		}
		l, err := replayed(t, boltDatabase(log...))
		if err != nil {
			r.Fatal(err)
		}
		var got []uint64
		members := l.channels["foo"].subscriptions()
		for _, sub := range members {
			s := sub.imported()
			if got = append(got, s.Pending...); s.LastSent != uint64(last) || s.Closed != (len(held) == 0) {
				r.Fatalf("member %+v after message %d", s, last)
			}
		}
		if slices.Sort(got); !slices.Equal(got, want) || len(members) != max(len(held), 1) || len(l.clients) != len(held) {
			r.Fatalf("%d members hold %v, want %d and %v", len(members), got, len(held), want)
		}
	})
}

func sampleLog() []byte {
	return boltDatabase(connectOp("a"), subscribeOp("a", ""), updateOp("a", []byte{1, 2}, []byte{1}), disconnectOp("a"))
}

func TestDamagedRaftLogIsReportedByPlace(t *testing.T) {
	t.Parallel()
	for want, damage := range map[string]func([]byte) []byte{
		"offset 0: not a bbolt database": func(b []byte) []byte { b[1060]++; return b },
		"offset 7168: unexpected EOF":    func(b []byte) []byte { return b[:len(b)-1] },
		"offset 5120: invalid page":      func(b []byte) []byte { clear(b[5120:6144]); return b },
		"offset 3072: invalid page":      func(b []byte) []byte { b[3072+24] = 3; return b }, // a cycle
		"entries 2 to 2 are in neither":  func(b []byte) []byte { b[5120+10] = 0; return b },
		"entry 1: unknown operation 5":   func([]byte) []byte { return boltDatabase(operation(5, 2, nil)) },
	} {
		if _, err := replayed(t, damage(sampleLog())); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzRaftLog(f *testing.F) {
	channel := encode("foo", nil, nil, string(encode(string(encodeDurable(1, 2)))))
	f.Add(sampleLog(), encode(string(encode("a")), string(channel)))
	f.Fuzz(func(t *testing.T, db, snapshot []byte) {
		l, _ := replayed(t, db)
		_ = l.restore(snapshot)
		for _, c := range l.channels {
			for _, sub := range c.subscriptions() {
				if s := sub.imported(); len(s.Pending) > 0 && slices.Max(s.Pending) > s.LastSent {
					t.Errorf("a pending message was not sent: %+v", s)
				}
			}
		}
	})
}
