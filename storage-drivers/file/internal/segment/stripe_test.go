package segment

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/trellismq/trellis/storage-drivers/file/disk"
)

var errFailing = errors.New("this write fails")

// paged is a file that takes whole pages in a row.
type paged struct {
	disk.File
	from            int64
	bytes           []byte
	writes, failing int
}

func (*paged) Hasten(_, _ int64) {}

func (p *paged) WriteAt(b []byte, at int64) (int, error) {
	if p.writes++; p.writes == p.failing {
		return 0, errFailing
	}
	if at != p.from+int64(len(p.bytes)) || len(b)%Page != 0 {
		return 0, fmt.Errorf("%d bytes at %d", len(b), at)
	}
	p.bytes = append(p.bytes, b...)
	return len(b), nil
}

func TestPartsAreWrittenAsWholePages(t *testing.T) {
	source := rand.NewChaCha8([32]byte{})
	random, text := rand.New(source), make([]byte, 3*stripeSize)
	_, _ = source.Read(text)
	sizes := []int{2, 1000, Page, 8 * Page, stripeSize, 2 * stripeSize}
	for round := range 200 {
		parts, urgent := make([][]byte, 1+random.IntN(6)), round%2 == 0
		for i := range parts {
			parts[i] = text[random.IntN(Page):][:sizes[random.IntN(len(sizes))]+random.IntN(3)-1]
		}
		want := slices.Concat(parts...)
		want = append(want, make([]byte, -len(want)&(Page-1))...)
		file := &paged{from: stripeSize + Page*(random.Int64N(4)-2)}
		if err := writePages(file, file.from, parts, urgent); err != nil || !bytes.Equal(file.bytes, want) {
			t.Fatalf("round %d: %d bytes of %d, or others: %v", round, len(file.bytes), len(want), err)
		}
		file = &paged{from: file.from, failing: 1 + random.IntN(file.writes)}
		if err := writePages(file, file.from, parts, urgent); !errors.Is(err, errFailing) {
			t.Fatalf("round %d: write %d has failed: %v", round, file.failing, err)
		}
	}
}
