//go:build integration

package console

import (
	"crypto/rand"
	"net/http"
	"testing"

	"github.com/trellismq/trellis/test/kit/s3test"
	"github.com/trellismq/trellis/test/kit/web"
)

func TestOutageOfTheObjectStoreEndsASearchWithItsCause(t *testing.T) {
	t.Parallel()
	bucket := s3test.NewFake(t)
	s := start(t, accounts("")+loginOn+`storage { main {
		driver: tiered, keep_local: 256KB, object_size: 64KB
		local { driver: file, dir: main }
		objects { driver: s3, `+s3test.Settings(bucket.URL)+` }
	} }`)
	b, nc := s.login("app"), s.client("app")
	addStream(t, nc, "S", `"subjects": ["s"]`)
	payload := make([]byte, 2<<10)
	for range 400 {
		_, _ = rand.Read(payload) // it never fails
		request(t, nc, "s", string(payload))
	}
	s.web.Until("/storez", func(z web.Object) bool {
		for _, store := range web.List(t, z, "stores") {
			if objects, ok := store["objects"].(web.Object); ok {
				return web.Number(t, objects, "records") >= 250
			}
		}
		return false
	})

	bucket.Fail(s3test.Disconnect)
	const cause = "the object store is unavailable"
	b.get("streams").ok(`"messages":400`)
	equal(t, "newest", decode[page[message]](b.get("messages?stream=S")).Rows[0].Seq, 400)
	for _, query := range []string{"order=oldest", "seq=100", "time=2001-01-01T00:00:00Z"} {
		await(t, func() error { return b.get("messages?stream=S&%s", query).check(http.StatusBadGateway, cause) })
	}
	b.get("download/message?stream=S&seq=1").is(http.StatusBadGateway, cause)

	bucket.Fail(nil)
	b.eventually("messages?stream=S&order=oldest", `[{"seq":1,`, `"examined":25}`)
}
