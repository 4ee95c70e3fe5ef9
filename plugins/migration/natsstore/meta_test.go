package natsstore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
)

// logRecord returns a record of the meta group's log with one entry.
func logRecord(kind byte, data []byte) []byte {
	record := binary.LittleEndian.AppendUint16(make([]byte, 40), 1)
	record = binary.LittleEndian.AppendUint32(record, uint32(1+len(data)))
	return append(append(record, kind), data...)
}

func streamOperation(op byte, name string) []byte {
	return fmt.Appendf([]byte{op}, `{"client":{"acc":"A"},"stream":{"name":%q,"storage":"memory"}}`, name)
}

func consumerOperation(op byte, stream, name string) []byte {
	text := fmt.Appendf(nil, `{"client":{"acc":"B","svc":"A"},"stream":%q,"name":%q,"consumer":{}}`, stream, name)
	if op != assignCompressedConsumerOp {
		return append([]byte{op}, text...)
	}
	compressed := bytes.NewBuffer([]byte{op})
	w := s2.NewWriter(compressed, s2.WriterConcurrency(1), s2.WriterBlockSize(4<<10))
	_, _ = w.Write(text) // a buffer takes everything
	_ = w.Close()
	return compressed.Bytes()
}

func TestTheMetaLogIsReplayedLikeAMapOfSets(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	ops := []byte{
		assignStreamOp, updateStreamOp, removeStreamOp, assignConsumerOp, assignCompressedConsumerOp, removeConsumerOp,
	}
	for range 50 {
		r, want := metaReader{state: make(metaState)}, make(map[string]map[string]bool)
		for index := range uint64(30) {
			op := ops[random.IntN(len(ops))]
			stream, consumer := fmt.Sprint("S", random.IntN(3)), fmt.Sprint("c", random.IntN(3))
			operation := consumerOperation(op, stream, consumer)
			if slices.Contains(ops[:3], op) {
				operation = streamOperation(op, stream)
			}
			switch {
			case op == assignStreamOp && want[stream] == nil:
				want[stream] = make(map[string]bool)
			case op == removeStreamOp:
				delete(want, stream)
			case op == removeConsumerOp:
				delete(want[stream], consumer)
			case slices.Contains(ops[3:], op) && want[stream] != nil:
				want[stream][consumer] = true
			}
			if err := r.applyRecord(index+1, logRecord(normalEntry, operation)); err != nil {
				t.Fatal(err)
			}
		}
		got := make(map[string]map[string]bool)
		for _, a := range r.state.list() {
			got[a.Name] = make(map[string]bool)
			for _, c := range a.Consumers {
				got[a.Name][c.Name] = true
			}
		}
		if !maps.EqualFunc(got, want, maps.Equal) {
			t.Fatalf("got %v, want %v", got, want)
		}
	}
}

func TestAGapInTheMetaLogIsAnError(t *testing.T) {
	t.Parallel()
	r := metaReader{state: make(metaState)}
	if err := r.applyRecord(2, logRecord(normalEntry, streamOperation(assignStreamOp, "S"))); err == nil {
		t.Error("the second record was applied without the first")
	}
}

func FuzzMetaRecord(f *testing.F) {
	f.Add(logRecord(normalEntry, streamOperation(assignStreamOp, "S")))
	f.Add(logRecord(normalEntry, consumerOperation(assignCompressedConsumerOp, "S", "c")))
	snapshot := `[{"stream":{"name":"S","storage":"memory"},"Consumers":[{"name":"c","consumer":{}}]}]`
	//lint:ignore SA1019 the files of nats-server have S2
	f.Add(logRecord(snapshotEntry, s2.Encode(nil, []byte(snapshot))))
	f.Fuzz(func(t *testing.T, record []byte) {
		r := metaReader{state: make(metaState)}
		err := r.applyRecord(1, record)
		if (err == nil) != (r.Index == 1) || !slices.IsSortedFunc(r.state.list(), CompareAssignments) {
			t.Fatalf("index %d after %v", r.Index, err)
		}
	})
}
