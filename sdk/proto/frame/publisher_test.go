package frame

import (
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/transform"
)

func TestPublisherSurvivesAFrame(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	text := func() string { return strings.Repeat("ü", random.IntN(3)) }
	var got transform.Batch // reused, so that no publisher may remain of an earlier frame
	for range 500 {
		want := transform.Batch{Hook: transform.OnPublish, Messages: []transform.Message{{Subject: []byte("a")}}}
		if random.IntN(4) > 0 {
			want.Publisher = &transform.Identity{User: text(), Account: text(), Address: text(), ID: random.Uint64N(2)}
			for range random.IntN(3) {
				want.Publisher.Tags = append(want.Publisher.Tags, text())
			}
		}
		encoded := AppendBatch(nil, &want)
		if len(encoded) != BatchSize(&want) {
			t.Fatalf("%+v takes %d bytes, not %d", want.Publisher, len(encoded), BatchSize(&want))
		}
		if err := ReadBatch(encoded, &got); err != nil || !reflect.DeepEqual(got.Publisher, want.Publisher) {
			t.Fatalf("got %+v, %v, want %+v", got.Publisher, err, want.Publisher)
		}
	}
}

func FuzzPublisher(f *testing.F) {
	f.Add(appendContext(nil, &transform.Identity{User: "ann", Tags: []string{"x"}, ID: 7}))
	f.Fuzz(func(t *testing.T, context []byte) {
		p, err := readContext(context)
		if err != nil {
			return
		}
		if again, err := readContext(appendContext(nil, p)); err != nil || !reflect.DeepEqual(again, p) {
			t.Errorf("%+v becomes %+v, %v", p, again, err)
		}
	})
}
