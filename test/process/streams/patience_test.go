//go:build integration

package streams

import (
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/natsgo"
)

// until waits for something that is bound to happen.
func until(t *testing.T, what string, happened func() bool) {
	t.Helper()
	for deadline := time.Now().Add(natsgo.Patience); !happened(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("it never came to be that %s", what)
		}
	}
}

func contains(text, part string) bool { return strings.Contains(text, part) }
