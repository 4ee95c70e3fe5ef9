package store_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"

	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/storage"
)

// benched opens a store: a bare driver, or a session of the layer above it.
func benched(b *testing.B, name, how string) (storage.Store, storage.Opening) {
	b.Helper()
	suite := below[name]
	driver := suite.Driver
	switch how {
	case "plain":
		driver = layered{driver, nil}
	case "aes":
		driver = layered{driver, &seal.Master{Key: []byte("k"), Cipher: seal.AES}}
	case "chachapoly":
		driver = layered{driver, &seal.Master{Key: []byte("k"), Cipher: seal.ChaCha}}
	}
	text := "{}"
	if name == "file" {
		text = fmt.Sprintf(`{"dir": %q}`, b.TempDir())
	}
	settings, err := conformance.Settings(b, driver.Describe().Options, text)
	if err != nil {
		b.Fatal(err)
	}
	s, opening, err := driver.Open(context.Background(), settings, new(conformance.Host))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _, _ = s.Close(context.Background()) })
	return s, opening
}

var how = []string{"bare", "plain", "aes", "chachapoly"}

// BenchmarkSubmit is what batches of 64 records of 128 bytes cost, asynchronously, in a bare driver and through a session.
func BenchmarkSubmit(b *testing.B) {
	for _, name := range []string{"memory", "file"} {
		for _, how := range how {
			b.Run(name+"/"+how, func(b *testing.B) {
				s, opening := benched(b, name, how)
				w := &filler{Store: s, epoch: opening.Epoch}
				w.submit(b, storage.Op{Kind: storage.Create, Log: logID})
				b.ReportAllocs()
				for b.Loop() {
					w.fill(b)
				}
				if err := s.Sync(context.Background()); err != nil {
					b.Fatal(err)
				}
				b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*batchOf), "ns/record")
			})
		}
	}
}

const (
	batchOf = 64
	atOnce  = 32      // batches on their way
	kept    = 1 << 16 // records in the log
)

var logID = storage.LogID{1}

// filler appends to a log that it keeps short. Batches are used again when they are done.
type filler struct {
	storage.Store
	epoch, number, seq uint64
	spare              chan *storage.Batch
}

func (w *filler) submit(b *testing.B, ops ...storage.Op) {
	done := make(chan error, 1)
	w.number++
	if err := w.Submit(&storage.Batch{Epoch: w.epoch, Number: w.number, Ops: ops}, func(err error) { done <- err }); err != nil {
		b.Fatal(err)
	}
	if err := <-done; err != nil {
		b.Fatal(err)
	}
}

func (w *filler) fill(b *testing.B) {
	if w.spare == nil {
		w.spare = make(chan *storage.Batch, atOnce)
		for range atOnce {
			records := make([]storage.Record, batchOf)
			for i := range records {
				records[i] = storage.Record{Subject: []byte("orders.new.customer1"), Payload: make([]byte, 128)}
			}
			w.spare <- &storage.Batch{Ops: []storage.Op{{Kind: storage.Append, Log: logID, Records: records}, {Kind: storage.TruncateBefore, Log: logID}}}
		}
	}
	batch := <-w.spare
	w.number++
	batch.Epoch, batch.Number = w.epoch, w.number
	records := batch.Ops[0].Records
	for i := range records {
		w.seq++
		records[i].Seq = w.seq
	}
	batch.Ops[1].Seq = max(w.seq, kept) - kept
	for {
		err := w.Submit(batch, func(err error) {
			if err != nil {
				b.Error(err)
			}
			w.spare <- batch
		})
		if err == nil {
			return
		}
		if !errors.Is(err, storage.ErrBusy) {
			b.Fatal(err)
		}
		runtime.Gosched()
	}
}

// BenchmarkRead is what it costs to read records and to verify them, page by page.
func BenchmarkRead(b *testing.B) {
	for _, how := range how {
		b.Run("memory/"+how, func(b *testing.B) {
			s, opening := benched(b, "memory", how)
			w := &filler{Store: s, epoch: opening.Epoch}
			w.submit(b, storage.Op{Kind: storage.Create, Log: logID})
			for w.seq < kept {
				w.fill(b)
			}
			var f storage.Frame
			read := 0
			b.ReportAllocs()
			for b.Loop() {
				if !f.More {
					f.Next = 1
				}
				q := storage.Query{Log: logID, From: f.Next, Fields: storage.AllFields, MaxRecords: 256}
				if err := s.Read(context.Background(), &q, &f); err != nil {
					b.Fatal(err)
				}
				read += len(f.Records)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(read), "ns/record")
		})
	}
}
