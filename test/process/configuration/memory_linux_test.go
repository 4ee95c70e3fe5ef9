//go:build integration && !race

package configuration

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
)

func TestIdleServerIsSmall(t *testing.T) {
	t.Parallel()
	const limitKB = 12_000
	s := server.Start(t, server.Options{Program: server.WithModules(t), Config: "jetstream { store_dir: data }"})
	// The server returns the memory that its start has used just after it logs that it is ready.
	for deadline := time.Now().Add(server.Patience); ; time.Sleep(5 * time.Millisecond) {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.PID()))
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(string(status), "RssAnon:")
		var kb int
		if _, err := fmt.Sscan(rest, &kb); err != nil {
			t.Fatal(err)
		}
		if kb <= limitKB {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%d kB are private, want at most %d", kb, limitKB)
		}
	}
}
