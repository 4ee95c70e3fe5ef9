//go:build integration

package commands

import (
	"strings"
	"testing"
)

func TestCalledAsNATSServerTheVersionBeginsAsItsDoes(t *testing.T) {
	t.Parallel()
	own := run(t, "-v").expect(t, succeeds).stdout
	if !strings.HasPrefix(own, "trellis: v") {
		t.Errorf("trellis -v prints %q", own)
	}
	for _, flag := range []string{"-v", "--version", "version"} {
		got := command{name: "nats-server", args: []string{flag}}.run(t).expect(t, succeeds).stdout
		if want := "nats-server: v2.15.3 - " + own; got != want {
			t.Errorf("%s prints %q, want %q", flag, got, want)
		}
	}
}
