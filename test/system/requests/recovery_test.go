//go:build integration

package requests

import (
	"fmt"
	"io"
	"math"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/internal/base/panics"
	"github.com/trellismq/trellis/plugins/jetstream"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams"
	"github.com/trellismq/trellis/plugins/system"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/vnet"
)

type panickingBody struct{}

func (*panickingBody) UnmarshalJSON([]byte) error { panic("planted\nline") }

func faultyEndpoints() []system.Endpoint {
	return []system.Endpoint{
		system.About("DECODES", func(panickingBody) (any, error) { return "ok", nil }).Slowly(),
		system.About("CHECKS", func(struct{}) (any, error) { panic("planted\nline") }),
		system.About("ENCODES", func(struct{}) (any, error) { return math.NaN(), nil }),
	}
}

func newFaultySite(t *testing.T) *site {
	s := newSite(t, 1)
	faulty := module.Module{Name: "faulty", New: func(*module.Host) []module.Component {
		return []module.Component{{Name: "faulty", Endpoints: faultyEndpoints}}
	}}
	s.servers[0].Modules = []module.Module{streams.Module(), jetstream.Module(), faulty}
	return s
}

func TestAResponseThatCannotBeEncodedBecomesAnError(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := newFaultySite(t)
		s.start(accounts)
		if text := fmt.Sprint(serverKind("ENCODES", "", nil).send(s, "")); strings.Count(text, "NaN") != 2 {
			t.Errorf("on the socket and in the system account: %s", text)
		}
	})
}

func TestAPanicFailsOnlyItsRequestAndIsLoggedAndCounted(t *testing.T) {
	vnet.Test(t, func(t *testing.T) {
		s := newFaultySite(t)
		monitoring := freeport.Addr(t)
		s.start(accounts + fmt.Sprintf("http: %q", monitoring))
		before := panics.Total()

		for _, verb := range []string{"DECODES", "CHECKS"} {
			text := fmt.Sprint(serverKind(verb, "", nil).send(s, "{}"))
			if strings.Count(text, panics.ErrRecovered.Error()) != 2 || strings.Contains(text, "planted") {
				t.Errorf("%s on the socket and in the system account: %s", verb, text)
			}
		}
		s.require(serverKind("DECODES", "", nil).send(s, ""))

		if n := s.servers[0].Log.Count(`[ERR] A request has failed with a panic: "planted\nline"; stack:`); n != 4 {
			t.Errorf("the log has %d panics, want 4", n)
		}
		response, err := vnet.HTTPClient().Get("http://" + monitoring + "/metrics")
		s.require(err)
		defer response.Body.Close()
		want := regexp.MustCompile(fmt.Sprintf(`gnatsd_recovered_panics_total\{.*\} %d\n`, before+4))
		if !want.Match(must(io.ReadAll(response.Body))) {
			t.Errorf("no metric matches %s", want)
		}
	})
}
