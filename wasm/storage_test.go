package wasm_test

import (
	"testing"

	"github.com/trellismq/trellis/sdk/conformance/storagetest"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// A store in C.
func TestShelf(t *testing.T) {
	p, err := load(t, "../examples/guests/shelf/shelf.wasm", `{}`)
	if err != nil {
		t.Fatal(err)
	}
	storagetest.Run(t, storagetest.Suite{
		Driver:    p.Storage,
		Settings:  func(testing.TB) string { return `{}` },
		Invalid:   map[string]string{"too small": `{"megabytes": 0}`, "too large": `{"megabytes": 100}`, "no number": `{"megabytes": "many"}`},
		Histories: testsize.Pick(10, 50), Slow: true,
	})
}
