//go:build integration

package requests

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/vnet"
)

func TestASnapshotCannotBringAnInvalidConsumer(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := newSite(t, 1)
		s.start(accounts)
		deadLetter := []any{"Consumer", "config", "metadata", "trellis.dead_letter"}
		for want, m := range map[string]mutation{
			"it has no name":                   {[]any{"Name"}, ""},
			"dead letter subject is not valid": {deadLetter, "a\r\nb"},
			"a protocol of the server":         {deadLetter, "$JS.API.STREAM.PURGE.S"},
		} {
			err := restore(s, s.expand(validRestore), encode(m.applyTo(parse(validSnapshot))))
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%v: got %v, want %q", m, err, want)
			}
		}
	})
}
