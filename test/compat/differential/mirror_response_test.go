package differential

import (
	"fmt"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// copyFromImpostor creates a mirror or source, whose external API answers every request with a text. It returns the
// path of the upstream's error in the stream's info.
func copyFromImpostor(shop tenant, name, kind, response string) (path []string) {
	shop.Helper()
	_, err := shop.nc.Subscribe("api."+name+".>", func(m *nats.Msg) { _ = m.Respond([]byte(response)) })
	shop.must(err)
	natsgo.Flush(shop.T, shop.nc)
	upstream := fmt.Sprintf(`{"name":"UP","external":{"api":"api.%s","deliver":"deliver.%[1]s"}}`, name)
	if kind == "mirror" {
		shop.stream(name, `,"mirror":`+upstream)
		return []string{"mirror", "error"}
	}
	shop.stream(name, `,"sources":[`+upstream+`]`)
	return []string{"sources", "0", "error"}
}

// nats-server reports such a response only for a mirror, and only if it is not JSON of the right types.
func TestMirrorsAndSourcesReportAMalformedResponse(t *testing.T) {
	t.Parallel()
	const invalidJSON, mirrorFailed, sourceFailed = 10025, 10029, 10045
	shops := both(startBoth(t, shopConfig), func(s *server.Server) tenant { return tenantOf(t, s, "shop") })
	requireError := func(shop tenant, name, kind, response string, code uint64) {
		path := copyFromImpostor(shop, name, kind, response)
		shop.await("STREAM.INFO."+name, "", func(info any) bool {
			return number(field(info, path...), "err_code") == code
		})
	}
	for i, response := range []string{"", "text", `{"name":`, `[]`, `{"config":7}`, "\x00\xff"} {
		requireError(shops.reference, fmt.Sprint("M", i), "mirror", response, invalidJSON)
		requireError(shops.trellis, fmt.Sprint("M", i), "mirror", response, invalidJSON)
		requireError(shops.trellis, fmt.Sprint("S", i), "source", response, invalidJSON)
	}
	for i, response := range []string{`{}`, `null`, `{"name":"C"}`} {
		requireError(shops.trellis, fmt.Sprint("EM", i), "mirror", response, mirrorFailed)
		requireError(shops.trellis, fmt.Sprint("ES", i), "source", response, sourceFailed)
	}
}
