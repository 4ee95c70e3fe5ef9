package withheld

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/trellismq/trellis/core/delivery/pipeline"
)

func TestReportsAreReadBack(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(17, 0))
	for range 200 {
		r := Report{Cause: []Cause{Dropped, Rejected, Failed}[random.IntN(3)], Size: random.IntN(1 << 30)}
		r.Detail = []Detail{"", Outage, RateLimit, ForThisUser}[random.IntN(4)]
		r.Reader = ReaderAt(fmt.Sprint(random.Int()), pipeline.HookPoint{Subscriber: "a\r\nb"})
		block, _ := r.Encode()
		if read, ok := Parse(block); !ok || read != r {
			t.Fatalf("%+v is read as %+v, %v", r, read, ok)
		}
	}
}

func FuzzParse(f *testing.F) {
	block, _ := (&Report{Cause: Dropped, Size: 7}).Encode()
	f.Add(block)
	f.Fuzz(func(t *testing.T, block []byte) {
		if r, ok := Parse(block); ok && (r.Size < 0 || r.Reader == "" || len(r.Reader) > maxReader) {
			t.Errorf("%q is read as %+v", block, r)
		}
	})
}
