package mapping_test

import (
	"context"
	"testing"

	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/sdk/conformance/transformtest"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/mappingtest"
)

func TestConformance(t *testing.T) { transformtest.Run(t, mappingtest.Suite()) }

func batchOf(subject string) *transform.Batch {
	return &transform.Batch{Messages: []transform.Message{{Subject: []byte(subject)}}}
}

// Rules that are nil, those of an account without mappings, keep everything.
func TestNoRules(t *testing.T) {
	var none *mapping.Rules
	answer := new(transform.Answer)
	err := none.Transform(context.Background(), batchOf("a"), answer)
	if err != nil || answer.Result(0, 0).Verdict != transform.Unchanged {
		t.Errorf("%s, %v", answer.Result(0, 0).Verdict, err)
	}
}

func BenchmarkTransform(b *testing.B) {
	rules, _ := transformtest.Open(b, mapping.Driver{}, mappingtest.Settings)
	for name, subject := range map[string]string{"literal": "a", "weighted": "w.k", "random": "r"} {
		b.Run(name, func(b *testing.B) {
			batch, answer := batchOf(subject), new(transform.Answer)
			b.ReportAllocs()
			for b.Loop() {
				answer.Reset()
				if err := rules.Transform(context.Background(), batch, answer); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
