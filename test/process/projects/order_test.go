//go:build integration

package projects

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/testsize"
)

// partOrders returns every sequence of one to four parts, each given by its digit.
func partOrders() []string {
	orders := []string{"0", "1", "2", "3"}
	for i := 0; len(orders[i]) < 4; i++ {
		orders = append(orders, orders[i]+"0", orders[i]+"1", orders[i]+"2", orders[i]+"3")
	}
	return orders
}

// The guests in testdata/order.* make a replacement for each word of the payload. For the digit at position i of a
// word, they write the part with that number: the first 3+7i bytes of the subject, and then the digit.
func TestKitsTakeThePartsOfAReplacementInAnyOrder(t *testing.T) {
	testsize.BuildsProject(t)
	t.Parallel()
	const subject = "abcdefghijklmnopqrstuvwxyz"
	for language, kit := range map[string]struct {
		file, source string
		appends      bool // to a part that is written again
	}{
		"c":              {"mine.c", "testdata/order.c", true},
		"assemblyscript": {"mine.ts", "testdata/order.ts", true},
		"rust":           {"src/lib.rs", "testdata/order.rs", false},
	} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			need(t, language)
			names := []string{"subject", "reply", "header", "payload"}
			payload := strings.Join(partOrders(), " ")
			var becomes []map[string]string
			for _, order := range partOrders() {
				want := map[string]string{"subject": subject, "payload": payload}
				for i, digit := range order {
					part := names[digit-'0']
					if !kit.appends || strings.IndexRune(order, digit) == i {
						want[part] = ""
					}
					want[part] += subject[:3+7*i] + string(digit)
				}
				becomes = append(becomes, want)
			}
			cases, err := json.Marshal(map[string]any{
				"runtime": map[string]any{"limits": map[string]int{"fuel": 100_000_000}},
				"cases": []map[string]any{{
					"name": "orders", "message": map[string]string{"subject": subject, "payload": payload},
					"becomes": becomes,
				}},
			})
			if err != nil {
				t.Fatal(err)
			}
			folder := newProject(t, "transform", language)
			write(t, folder, kit.file, readText(t, kit.source))
			write(t, folder, "cases.json", string(cases))
			conforms(t, folder, "transform/orders")
		})
	}
}
