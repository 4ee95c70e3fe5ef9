package delivery

import (
	"bytes"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/trellismq/trellis/internal/core/verdict"
)

// checkRun packs a message for each line of data, and expects to take the same messages from the backlog.
func checkRun(t *testing.T, data []byte, connection uint64) {
	first := &backlogEntry{provenance: provenance{kind: verdict.GetResponse}}
	var packed []*backlogEntry
	for line := range bytes.Lines(data) {
		n := len(line)
		e := &backlogEntry{
			memory: line, subjectSize: n / 2, replySize: n / 5, headerSize: n / 7, connection: connection, packed: true,
			stored: append([]byte(nil), line[:n%2]...), exported: append([]byte(nil), line[:n%3]...),
		}
		if first.canPack(e) {
			t.Fatal("a published message may join the run of a get's response")
		}
		e.provenance = first.provenance
		first.pack(e)
		packed = append(packed, e)
	}
	b := &transformBacklog{head: first, tail: first}
	b.popLocked()
	for _, want := range packed {
		got := b.popLocked()
		got.run = nil
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("got %+v, want %+v", got, want)
		}
	}
	if b.head != nil || b.tail != nil {
		t.Error("the backlog is not empty")
	}
}

func TestPackedMessagesLeaveABacklogUnchanged(t *testing.T) {
	t.Parallel()
	random := rand.NewChaCha8([32]byte{1})
	for n := range 100 {
		data := make([]byte, 40*n)
		_, _ = random.Read(data)
		checkRun(t, data, random.Uint64())
	}
}

func FuzzBacklogRun(f *testing.F) {
	f.Add([]byte("one\n\nthree"), uint64(7))
	f.Fuzz(checkRun)
}
