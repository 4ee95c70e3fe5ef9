package sql

import (
	"os"
	"testing"

	"github.com/trellismq/trellis/internal/base/outage"
	"github.com/trellismq/trellis/sdk/conformance/authtest"
)

func TestProbeFailsLikeALoginWhileTheDatabaseIsGone(t *testing.T) {
	t.Parallel()
	file := sqliteFile(t)
	opened, _ := authtest.Open(t, Driver{}, settings("sqlite", file, byName))
	a := opened.(*authenticator)
	if err := os.Rename(file, file+".away"); err != nil {
		t.Fatal(err)
	}
	if err := a.Probe(t.Context(), false); !outage.IsUnreachable(err) {
		t.Errorf("without the file: got %v", err)
	}
	if err := os.Rename(file+".away", file); err != nil {
		t.Fatal(err)
	}
	if err := a.Probe(t.Context(), false); err != nil {
		t.Errorf("with the file: got %v", err)
	}
}
