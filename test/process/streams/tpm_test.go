//go:build integration

package streams

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
)

const tpmBlock = "tpm { keys_file: keys, encryption_password: secret }"

func TestServerWarnsThatATPMBlockEncryptsNothing(t *testing.T) {
	t.Parallel()
	s, _ := start(t, "jetstream { store_dir: store, key: other, "+tpmBlock+" }")
	s.WaitForAt("WRN", "tpm has no effect and encrypts nothing")
}

func TestServerRefusesATPMBlockWithoutAKey(t *testing.T) {
	t.Parallel()
	s := server.Launch(t, server.Options{Config: "jetstream { store_dir: store, " + tpmBlock + " }"})
	if code := s.Wait(); code == 0 || !strings.Contains(s.Stderr(), "set key, or remove the tpm block") {
		t.Errorf("exit code %d:\n%s", code, s.Stderr())
	}
}
