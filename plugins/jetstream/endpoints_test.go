package jetstream

import (
	"strings"
	"testing"

	"github.com/trellismq/trellis/plugins/jetstream/internal/dispatch"
)

func TestEndpointsDeclareTheirArgumentsAndAccess(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]struct {
		args   string
		access dispatch.Access
	}{
		"STREAM.NAMES":              {"", dispatch.ReadAccount},
		"STREAM.CREATE.S":           {"S", dispatch.WriteCatalog},
		"STREAM.INFO.S":             {"S", dispatch.ReadStream},
		"STREAM.MSG.GET.S":          {"S", dispatch.ReadMessages},
		"STREAM.PURGE.S":            {"S", dispatch.PurgeMessages},
		"STREAM.SNAPSHOT.S":         {"S", dispatch.WriteStream},
		"CONSUMER.CREATE.S.C.a.*.>": {"S C a.*.>", dispatch.WriteConsumer},
	} {
		e := findEndpoint(name)
		if args := strings.Join(e.args(name), " "); args != want.args || e.access != want.access {
			t.Errorf("%s: arguments %q, access %d", name, args, e.access)
		}
	}
}
