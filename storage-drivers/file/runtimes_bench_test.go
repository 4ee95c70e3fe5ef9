package file

import (
	"fmt"
	"testing"

	"github.com/trellismq/trellis/test/kit/runtimes"
)

func BenchmarkSubmit(b *testing.B) {
	runtimes.BenchmarkSubmit(b, Driver{}, func(tb testing.TB) string { return fmt.Sprintf(`{"dir": %q}`, tb.TempDir()) })
}
