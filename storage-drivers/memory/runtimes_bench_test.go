package memory

import (
	"testing"

	"github.com/trellismq/trellis/test/kit/runtimes"
)

func BenchmarkSubmit(b *testing.B) {
	runtimes.BenchmarkSubmit(b, Driver{}, func(testing.TB) string { return `{}` })
}
