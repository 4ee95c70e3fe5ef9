package file

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/storage"
)

func TestErasingBelowTheFirstRecordClearsWhatTruncationHasLeft(t *testing.T) {
	t.Parallel()
	const segmentSize, recordSize = 256 << 10, 1000
	secret, other := []byte("a secret that was truncated"), storage.LogID{77}
	for name, after := range map[string]func(*sized){
		"in a segment with other records": func(s *sized) { s.add(orders, 5, recordSize, purge(orders, 202)) },
		"in an empty open segment":        func(s *sized) { s.must(s.t, purge(orders, 202)) },
		"in a spare file":                 func(s *sized) { s.add(orders, 300, recordSize, purge(orders, 490)) },
		"in a file that another log uses": func(s *sized) {
			s.add(orders, 300, recordSize, purge(orders, 490))
			time.Sleep(2 * idleTime)
			for i := range byte(4) {
				s.add(storage.LogID{78 + i}, 70, recordSize)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				s := startSized(t, 0, map[string]any{"segment_size": segmentSize, "reserve": 8 * segmentSize})
				s.add(other, 3, recordSize)
				s.add(orders, 200, recordSize)
				s.last[orders]++
				r := storage.Record{Seq: s.last[orders], Payload: bytes.Repeat(secret, 3000/len(secret))}
				r.Sum = storage.RecordSum(&r)
				s.must(t, storage.Op{Kind: storage.Append, Log: orders, Records: []storage.Record{r}})
				s.close() // which writes all segments
				s.open()
				after(s)
				if synctest.Wait(); !bytes.Contains(segments(s.disk.Disk), secret) {
					t.Fatal("the secret is gone before the erase")
				}
				live, below := s.live(), []storage.Range{{First: 1, Last: r.Seq}}
				s.must(t, storage.Op{Kind: storage.Remove, Log: orders, Ranges: below, Erase: true})
				if time.Sleep(2 * idleTime); bytes.Contains(segments(s.disk.Disk), secret) {
					t.Error("the secret is still in a segment file")
				}
				if s.crash(); s.live() != live || len(s.opening.Damage) > 0 {
					t.Errorf("%d of %d bytes are left, with the damage %v", s.live(), live, s.opening.Damage)
				}
			})
		})
	}
}

func TestAnErasureLeavesTheJournalItsRoom(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := startSized(t, 0, map[string]any{"journal_size": 4 << 20})
		s.add(orders, 10, 1000)
		for seq := range uint64(3) {
			erased := []storage.Range{{First: seq + 2, Last: seq + 2}}
			s.must(t, storage.Op{Kind: storage.Remove, Log: orders, Ranges: erased, Erase: true})
			time.Sleep(2 * idleTime)
		}
		if room, _ := s.Store.(*Store).ring.Usage(); room < 2<<20 {
			t.Errorf("the journal has %d bytes, less than two new files", room)
		}
	})
}
