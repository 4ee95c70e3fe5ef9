//go:build !slim

package script

import (
	"context"
	"encoding/json"
	"slices"
	"testing"

	"github.com/trellismq/trellis/sdk/transform"
)

const order = `{"id":"ord-0001234","customer":"cus-4711","card":"4111 1111 1111 1111","total":129.95,"paid":true,` +
	`"items":[{"sku":"tea-green","count":2},{"sku":"cup","count":1}],"note":"leave it at the door!"}`

func BenchmarkMask(b *testing.B) {
	b.Run("script", func(b *testing.B) {
		o := open(b, `export default (msg) => { const o = msg.json(); o.card = "***"; return { json: o } }`, "{}")
		batch := &transform.Batch{Messages: slices.Repeat([]transform.Message{text(order)}, 100)}
		var answer transform.Answer
		b.ResetTimer()
		for n := 0; n < b.N; n += len(batch.Messages) {
			answer.Reset()
			if err := o.Transform(context.Background(), batch, &answer); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("encoding/json", func(b *testing.B) {
		for b.Loop() {
			var value map[string]any
			err := json.Unmarshal([]byte(order), &value)
			value["card"] = "***"
			if _, again := json.Marshal(value); err != nil || again != nil {
				b.Fatal(err, again)
			}
		}
	})
}
