//go:build integration

package commands

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/server"
)

// unreachableStore is a storage block whose database is down, and whose password is not expanded.
func unreachableStore(t *testing.T) string {
	_, port, _ := strings.Cut(freeport.Addr(t), ":")
	return fmt.Sprintf(`storage { pg { driver: postgres, dsn: "host=127.0.0.1 port=%s user=u password=${PW}" } }`, port)
}

func TestWarningsPrecedeWhatCanFailTheStart(t *testing.T) {
	t.Parallel()
	s := server.Launch(t, server.Options{Config: "jetstream { store_dir: data }\n" + unreachableStore(t)})
	if code := s.Wait(); code == 0 || !strings.Contains(s.Stderr(), "expand_variables") {
		t.Errorf("exit code %d, and the log is:\n%s", code, s.Stderr())
	}
}

func TestWarningsPrecedeWhatCanFailAReload(t *testing.T) {
	t.Parallel()
	const jetStream = "jetstream { store_dir: data }\n"
	s := server.Start(t, server.Options{Config: jetStream})
	s.Reload(jetStream + unreachableStore(t))
	if !strings.Contains(s.Stderr(), "expand_variables") {
		t.Errorf("the log is:\n%s", s.Stderr())
	}
}
