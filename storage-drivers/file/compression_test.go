package file

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/disk/faulty"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

var (
	orders     = storage.LogID{1}
	orderSizes = map[string]any{"segment_size": 256 << 10, "journal_size": 4 << 20}
)

// secret is what tells an order from all others, compressed or not.
func secret(seq uint64) []byte {
	sum := sha256.Sum256(fmt.Append(nil, seq))
	return sum[:]
}

func order(seq uint64) []byte {
	return append(secret(seq), strings.Repeat(`{"article":"trellis","amount":1},`, 20)...)
}

// startWithOrders has so many hundreds of orders stored, and the store come to rest. It needs a clock of the test's own.
func startWithOrders(t *testing.T, hundreds uint64, compress bool) (*started, *faulty.Disk) {
	t.Helper()
	d := faulty.New()
	s := startWith(t, d, orderSizes)
	s.must(t, storage.Op{Kind: storage.Create, Log: orders})
	op := storage.Op{Kind: storage.Append, Log: orders, Compress: compress}
	for seq := uint64(1); seq <= 100*hundreds; seq++ {
		r := storage.Record{Seq: seq, Subject: []byte("orders"), Payload: order(seq)}
		r.Sum = storage.RecordSum(&r)
		if op.Records = append(op.Records, r); seq%100 == 0 {
			s.must(t, op)
			op.Records = nil
		}
	}
	<-time.After(2 * idleTime)
	return s, d
}

// segments is what all files of segments hold.
func segments(d *faulty.Disk) (all []byte) {
	for name := range d.Files() {
		if strings.HasPrefix(name, segmentsDir) {
			all = append(all, d.Bytes(name)...)
		}
	}
	return all
}

// readOrders counts the orders that are there, and those that are said to be damaged.
func (s *started) readOrders(t *testing.T) (whole, damaged int) {
	t.Helper()
	var f storage.Frame
	for q, more := (storage.Query{Log: orders, Fields: storage.AllFields}), true; more; {
		var damage *storage.DamageError
		if err := s.Read(t.Context(), &q, &f); errors.As(err, &damage) {
			damaged += int(damage.Range.Last-damage.Range.First) + 1
			q.From = damage.Range.Last + 1
			continue
		} else if err != nil {
			t.Fatal(err)
		}
		for _, r := range f.Records {
			if whole++; !bytes.Equal(r.Payload, order(r.Seq)) {
				t.Fatalf("order %d is %q", r.Seq, r.Payload)
			}
		}
		q.From, more = f.Next, f.More
	}
	return whole, damaged
}

func TestLogsAreCompressedWhenTheyAsk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, d := startWithOrders(t, 40, false)
		plain := len(segments(d))
		asks := one(orders, 4001)
		asks.Compress = true
		s.must(t, asks, storage.Op{Kind: storage.TruncateAfter, Log: orders, Seq: 4000})
		<-time.After(2 * idleTime)
		if packed := len(segments(d)); packed > plain/4 {
			t.Errorf("%d bytes have become %d", plain, packed)
		}
		for _, s := range []*started{s, startWith(t, d.Crash(faulty.LoseNothing()), orderSizes)} {
			if whole, damaged := s.readOrders(t); whole != 4000 || damaged > 0 {
				t.Errorf("%d orders, and %d damaged", whole, damaged)
			}
		}
	})
}

func TestErasingInACompressedSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, d := startWithOrders(t, 10, true)
		middle := secret(7)[8:24]
		if all := segments(d); !bytes.Contains(all, middle) || bytes.Contains(all, order(7)) {
			t.Fatal("the order is not to be found, or not compressed")
		}
		s.must(t, storage.Op{Kind: storage.Remove, Log: orders, Ranges: []storage.Range{{First: 7, Last: 7}}, Erase: true})
		crashed := d.Crash(faulty.LoseNothing())
		again := startWith(t, crashed, orderSizes)
		<-time.After(2 * idleTime)
		for s, d := range map[*started]*faulty.Disk{s: d, again: crashed} {
			if whole, damaged := s.readOrders(t); whole != 999 || damaged > 0 || bytes.Contains(segments(d), middle) {
				t.Errorf("%d orders, %d damaged, or the erased one is on the disk", whole, damaged)
			}
		}
	})
}

// One wrong bit costs the records of one piece at most, also if it is in the index or a table.
func TestDamageInACompressedSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, d := startWithOrders(t, 4, true)
		noticed := 0
		for name, size := range d.Files() {
			if !strings.HasPrefix(name, segmentsDir) || bytes.Contains(d.Bytes(name), order(400)) {
				continue
			}
			for at := size - 1; at >= segment.Page; at -= 7 + (size-at)/8 {
				wrong := d.Crash(faulty.LoseNothing())
				if err := wrong.Flip(name, at, 0x10); err != nil {
					t.Fatal(err)
				}
				s := startWith(t, wrong, orderSizes)
				whole, damaged := s.readOrders(t)
				if whole+damaged != 400 || damaged > 48 {
					t.Errorf("byte %d of %d: %d orders, and %d damaged", at, size, whole, damaged)
				}
				noticed += min(1, damaged+len(s.opening.Damage))
			}
		}
		if noticed < 40 {
			t.Errorf("damage was noticed %d times", noticed)
		}
	})
}
