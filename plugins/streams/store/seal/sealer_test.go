package seal

import (
	"bytes"
	"errors"
	"testing"

	"github.com/trellismq/trellis/sdk/storage"
)

func newTestSealer(t testing.TB, c Cipher) *Sealer {
	t.Helper()
	s, envelope, err := (&Master{Key: []byte("k"), Cipher: c}).Open(nil)
	if err != nil || envelope == nil {
		t.Fatalf("a new store has envelope %v: %v", envelope, err)
	}
	return s
}

// The same record sealed twice has nothing in common, so equal messages cannot be seen.
func TestSealsDiffer(t *testing.T) {
	s := newTestSealer(t, AES)
	op := storage.Op{Kind: storage.Append, Records: []storage.Record{{Seq: 1, Payload: make([]byte, 64)}}}
	first, err := s.Ops([]storage.Op{op})
	if err != nil {
		t.Fatal(err)
	}
	second, err := s.Ops([]storage.Op{op})
	if err != nil {
		t.Fatal(err)
	}
	a, b := first[0].Records[0].Payload, second[0].Records[0].Payload
	if len(a) > 64+RecordOverhead || bytes.Equal(a[headerSize:], b[headerSize:]) || bytes.Equal(a[headerSize+12:], b[headerSize+12:]) {
		t.Errorf("sealed %d bytes as\n%x and\n%x", 64, a, b)
	}
	if op.Records[0].Seq != 1 || len(op.Records[0].Payload) != 64 {
		t.Error("what was given to be sealed is changed")
	}
}

func FuzzRecord(f *testing.F) {
	s := newTestSealer(f, AES)
	log := storage.LogID{1}
	ops, err := s.Ops([]storage.Op{{Kind: storage.Append, Log: log, Records: []storage.Record{{Seq: 1, Subject: []byte("s"), Payload: []byte("p")}}}})
	if err != nil {
		f.Fatal(err)
	}
	genuine := ops[0].Records[0].Payload
	f.Add(genuine)
	f.Add([]byte{1, 1, 0})
	f.Fuzz(func(t *testing.T, payload []byte) {
		r := storage.Record{Seq: 1, Payload: bytes.Clone(payload)}
		if err := s.Opener(log).Record(&r); err == nil && !bytes.Equal(payload, genuine) {
			t.Errorf("forged: %q", payload)
		}
	})
}

func FuzzEnvelope(f *testing.F) {
	m := &Master{Key: []byte("k"), Cipher: ChaCha}
	_, genuine, err := m.Open(nil)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(genuine)
	f.Add([]byte{2})
	f.Fuzz(func(t *testing.T, envelope []byte) {
		if len(envelope) == 0 {
			return
		}
		if _, _, err := m.Open(envelope); err != nil {
			if !errors.Is(err, ErrKey) {
				t.Errorf("%q is opened with %v", envelope, err)
			}
			return
		}
		changed := bytes.Clone(envelope)
		changed[len(changed)/2] ^= 8
		if _, _, err := m.Open(changed); !errors.Is(err, ErrKey) {
			t.Errorf("with a bit changed, %q is opened with %v", envelope, err)
		}
	})
}

func BenchmarkSeal(b *testing.B) {
	for name, cipher := range map[string]Cipher{"aes": AES, "chachapoly": ChaCha} {
		b.Run(name, func(b *testing.B) {
			s := newTestSealer(b, cipher)
			records := make([]storage.Record, 64)
			for i := range records {
				records[i] = storage.Record{Seq: uint64(i + 1), Subject: []byte("orders.new.customer1"), Payload: make([]byte, 128)}
			}
			ops := []storage.Op{{Kind: storage.Append, Records: records}}
			b.ReportAllocs()
			for b.Loop() {
				if _, err := s.Ops(ops); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*len(records)), "ns/record")
		})
	}
}
