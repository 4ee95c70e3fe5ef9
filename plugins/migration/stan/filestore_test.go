package stan

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"google.golang.org/protobuf/encoding/protowire"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/plugins/streaming/importer"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// contents is a sink that keeps one channel.
type contents struct {
	Clients       []importer.ImportedClient
	Messages      []importer.ImportedMessage
	Subscriptions []importer.ImportedSubscription
	Last          uint64
}

func (c *contents) AddClient(client importer.ImportedClient)   { c.Clients = append(c.Clients, client) }
func (c *contents) BeginChannel(context.Context, string) error { return nil }

func (c *contents) AddMessage(_ context.Context, m importer.ImportedMessage) error {
	m.Data = append([]byte{}, m.Data...)
	c.Messages = append(c.Messages, m)
	return nil
}

func (c *contents) AddSubscription(s importer.ImportedSubscription) {
	c.Subscriptions = append(c.Subscriptions, s)
}

func (c *contents) EndChannel(_ context.Context, last uint64) error {
	c.Last = last
	return nil
}

func readAll(s Source, o Options) (*contents, error) {
	got := new(contents)
	o.Log = slog.New(slog.DiscardHandler)
	r := &reader{Options: o, to: got}
	if _, err := s.info(context.Background(), r); err != nil {
		return got, err
	}
	return got, s.read(context.Background(), r)
}

// encode writes a protobuf message whose fields 1, 2, ... have the values.
func encode(values ...any) (b []byte) {
	for i, value := range values {
		number := protowire.Number(i + 1)
		switch v := value.(type) {
		case uint64:
			b = protowire.AppendVarint(protowire.AppendTag(b, number, protowire.VarintType), v)
		case string:
			b = protowire.AppendString(protowire.AppendTag(b, number, protowire.BytesType), v)
		}
	}
	return b
}

func encodeMessage(m importer.ImportedMessage) []byte {
	return encode(m.Sequence, "orders", m.Reply, string(m.Data), uint64(m.Timestamp))
}

func encodeDurable(id, lastSent uint64) []byte {
	return encode(id, "c", nil, "in", "ack", uint64(5), uint64(30), fmt.Sprint("d", id), lastSent, uint64(1))
}

func durable(id, lastSent uint64, pending map[uint64]bool) importer.ImportedSubscription {
	return importer.ImportedSubscription{
		ClientID: "c", Inbox: "in", AckInbox: "ack", MaxInFlight: 5, AckWait: 30, DurableName: fmt.Sprint("d", id),
		Durable: true, LastSent: lastSent, Pending: slices.Sorted(maps.Keys(pending)),
	}
}

type files fstest.MapFS

// add appends a record, and returns its offset.
func (f files) add(name string, kind uint32, payload []byte) int {
	if f[name] == nil {
		f[name] = &fstest.MapFile{Data: []byte{1, 0, 0, 0}}
	}
	offset := len(f[name].Data)
	data := binary.LittleEndian.AppendUint32(f[name].Data, kind<<24|uint32(len(payload)))
	f[name].Data = append(binary.LittleEndian.AppendUint32(data, crc32.ChecksumIEEE(payload)), payload...)
	return offset
}

func (f files) source() Source { return &fileSource{"old", fstest.MapFS(f)} }

func drawMessages(t *rapid.T) (all []importer.ImportedMessage) {
	first := rapid.Uint64Range(1, 1<<40).Draw(t, "first")
	for i := range rapid.Uint64Range(1, 15).Draw(t, "count") {
		all = append(all, importer.ImportedMessage{
			Sequence: first + i, Timestamp: rapid.Int64Min(1).Draw(t, "time"),
			Reply: rapid.StringN(0, 3, -1).Draw(t, "reply"),
			Data:  []byte(rapid.StringN(0, 5, -1).Draw(t, "data")),
		})
	}
	return all
}

// drawStore returns a random history and the state that it leads to.
func drawStore(t *rapid.T) (files, *contents) {
	f, want := files{}, &contents{Messages: drawMessages(t)}
	f.add(serverFile, 0, encode("cluster"))
	f.add(clientsFile, clientAdded, encode("gone", "hb0"))
	f.add(clientsFile, clientAdded, encode("c", "hb", "conn"))
	f.add(clientsFile, clientDeleted, encode("gone"))
	want.Clients = []importer.ImportedClient{{ID: "c", HeartbeatInbox: "hb", ConnID: []byte("conn")}}
	slice := 8 // so that the order of names differs from that of numbers
	for _, m := range want.Messages {
		slice += rapid.IntRange(0, 1).Draw(t, "roll")
		f.add(fmt.Sprintf("orders/msgs.%d.dat", slice), 0, encodeMessage(m))
		want.Last = m.Sequence
	}
	const subs = "orders/subs.dat"
	for id := range rapid.Uint64Range(0, 3).Draw(t, "subscriptions") {
		f.add(subs, subscriptionCreated, encodeDurable(id, 0))
		pending, lastSent := map[uint64]bool{}, uint64(0)
		for _, seq := range rapid.SliceOfN(rapid.Uint64Range(1, 6), 0, 12).Draw(t, "sequences") {
			switch kind := rapid.SampledFrom([]uint32{messageSent, messageAcknowledged, 0}).Draw(t, "kind"); kind {
			case messageSent:
				pending[seq], lastSent = true, max(lastSent, seq)
				f.add(subs, kind, encode(id, seq))
			case messageAcknowledged:
				delete(pending, seq)
				f.add(subs, kind, encode(id, seq))
			default:
				f.add(subs, subscriptionUpdated, encodeDurable(id, lastSent))
			}
		}
		if rapid.Bool().Draw(t, "deleted") {
			f.add(subs, subscriptionDeleted, encode(id))
		} else {
			want.Subscriptions = append(want.Subscriptions, durable(id, lastSent, pending))
		}
	}
	return f, want
}

func drawFile(t *rapid.T, f files) (string, *fstest.MapFile) {
	name := rapid.SampledFrom(slices.Sorted(maps.Keys(f))).Draw(t, "file")
	return name, f[name]
}

func TestFileStoreReadsAsWritten(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		f, want := drawStore(t)
		_, padded := drawFile(t, f)
		padded.Data = append(padded.Data, make([]byte, rapid.IntRange(0, 40).Draw(t, "padding"))...)
		if got, err := readAll(f.source(), Options{}); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, %v\nwant %+v", got, err, want)
		}
	})
}

func TestEncryptedMessagesAreRefusedWithoutTheKey(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		f := files{}
		seq := rapid.Uint64Range(1, 1<<40).Draw(t, "first")
		counter := rapid.Uint64Range(1, seq).Draw(t, "counter") // empty messages do not advance it
		for range 2 {
			for range rapid.IntRange(0, 2).Draw(t, "empty") {
				f.add("orders/msgs.1.dat", 0, encodeMessage(importer.ImportedMessage{Sequence: seq}))
				seq++
			}
			data := binary.BigEndian.AppendUint64([]byte{codeAES, 7, 7, 7, 7}, counter)
			data = append(data, make([]byte, 1+tagSize)...)
			f.add("orders/msgs.1.dat", 0, encodeMessage(importer.ImportedMessage{Sequence: seq, Data: data}))
			seq++
			counter++
		}
		if _, err := readAll(f.source(), Options{}); err == nil || !strings.Contains(err.Error(), "is encrypted") {
			t.Fatalf("got %v", err)
		}
		if _, err := readAll(f.source(), Options{KeepUndecryptable: true}); err != nil {
			t.Fatal(err)
		}
	})
}

func TestDamageIsReportedByFileAndOffset(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		f, want := drawStore(t)
		const name = "orders/msgs.99.dat"
		next := importer.ImportedMessage{Sequence: want.Last + 1, Data: []byte{}, Timestamp: 1}
		f.add(name, 0, encodeMessage(next))
		want.Messages, want.Last = append(want.Messages, next), next.Sequence
		next.Sequence++
		offset := f.add(name, 0, encodeMessage(next))
		at := rapid.IntRange(offset+1, len(f[name].Data)-1).Draw(t, "at")
		cut := rapid.Bool().Draw(t, "cut")
		if cut {
			f[name].Data = f[name].Data[:at]
		} else {
			f[name].Data[at] ^= 1 << rapid.IntRange(0, 7).Draw(t, "bit")
		}
		_, err := readAll(f.source(), Options{})
		var damage *DamageError
		if !errors.As(err, &damage) || !strings.HasSuffix(damage.File, "msgs.99.dat") || damage.Offset != int64(offset) {
			t.Fatalf("got %v, want damage at offset %d", err, offset)
		}
		if !cut {
			return
		}
		got, tolerant := readAll(f.source(), Options{TruncateBadEOF: true})
		if !errors.Is(err, io.ErrUnexpectedEOF) || tolerant != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%v; with TruncateBadEOF got %+v, %v\nwant %+v", err, got, tolerant, want)
		}
	})
}

func TestInconsistentFileStoresAreRefused(t *testing.T) {
	t.Parallel()
	message := func(seq uint64) []byte { return encodeMessage(importer.ImportedMessage{Sequence: seq}) }
	for want, spoil := range map[string]func(files){
		"messages 2 to 4 are missing":   func(f files) { f.add("a/msgs.3.dat", 0, message(5)) },
		"message 1 follows message 1":   func(f files) { f.add("a/msgs.2.dat", 0, message(1)) },
		"invalid name: a/msgs.x.dat":    func(f files) { f.add("a/msgs.x.dat", 0, message(2)) },
		"unsupported file version: 2":   func(f files) { f["a/msgs.1.dat"].Data[0] = 2 },
		"offset 4: unknown record type": func(f files) { f.add("a/subs.dat", 9, encode(uint64(1))) },
		"invalid protobuf record":       func(f files) { f.add(clientsFile, clientAdded, []byte{0x0a, 9}) },
		"zeros in place of a record": func(f files) {
			f["a/msgs.1.dat"].Data = append(f["a/msgs.1.dat"].Data, make([]byte, 16)...)
			f.add("a/msgs.1.dat", 0, message(2))
		},
	} {
		f := files{}
		f.add("a/msgs.1.dat", 0, message(1))
		spoil(f)
		if _, err := readAll(f.source(), Options{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func FuzzFileStore(f *testing.F) {
	seed := files{}
	seed.add("m", 0, encodeMessage(importer.ImportedMessage{Sequence: 1, Data: bytes.Repeat([]byte{1}, 40)}))
	seed.add("s", subscriptionCreated, encodeDurable(1, 0))
	seed.add("s", messageSent, encode(uint64(1), uint64(1)))
	f.Add(seed["m"].Data, seed["s"].Data, "")
	f.Add(seed["m"].Data, seed["s"].Data, "key")
	f.Fuzz(func(t *testing.T, untyped, typed []byte, key string) {
		store := files{
			serverFile: {}, "a/msgs.1.dat": {Data: untyped}, "a/subs.dat": {Data: typed}, "b/msgs.1.dat": {Data: untyped},
		}
		for _, extra := range []files{nil, {clientsFile: {Data: typed}}, {serverFile: {Data: untyped}}} {
			maps.Copy(store, extra)
			var damage *DamageError
			if _, err := readAll(store.source(), Options{SkipCRC: true, Key: key}); err != nil && !errors.As(err, &damage) {
				t.Fatalf("the error names no file and offset: %v", err)
			}
		}
	})
}
