package httpapi_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"
)

// publisher is a user who may publish to some subjects, and subscribe to inboxes.
func publisher(name string, subjects ...string) string {
	return fmt.Sprintf(`{ user: %s, password: secret, permissions: { publish: ["%s"], subscribe: "_INBOX.>" } }`+"\n",
		name, strings.Join(subjects, `", "`))
}

func TestDocumentedRightsCauseNoViolation(t *testing.T) {
	t.Parallel()
	const info, create, next = "$JS.API.STREAM.INFO.*", "$JS.API.CONSUMER.CREATE.>", "$JS.API.CONSUMER.MSG.NEXT.>"
	s := start(t, app(bob+publisher("orders", "orders.>")+publisher("reader", create, next)+
		publisher("informed", create, next, info)+publisher("tidy", create, next, "$JS.API.CONSUMER.DELETE.>")+
		publisher("direct", info, "$JS.API.DIRECT.GET.>")+publisher("leader", info, "$JS.API.STREAM.MSG.GET.*")+
		publisher("writer", info, "$KV.b.>")))
	js, _ := s.createStream(jetstream.StreamConfig{Metadata: optedIn})
	_, err := js.CreateKeyValue(t.Context(), jetstream.KeyValueConfig{Bucket: "b"})
	s.check(err)

	s.do("orders", "POST /v1/store/orders.bob.new", "1").expect(200, "")
	for _, user := range []string{"reader", "informed", "tidy", "bob"} {
		reader := s.events(user, bobsPath)
		reader.expect("1", "1")
		reader.body.Close()
	}
	s.events("bob", "/v1/subscribe/orders.bob.new").body.Close()
	s.awaitConnections(1)
	s.do("orders", "POST /v1/request/orders.new", "").expect(200, "")
	s.do("orders", "POST /v1/publish/orders.new", "").expect(202, "")
	s.do("writer", "PUT /v1/kv/b/k", "v", "If-None-Match", "*").expect(200, "")
	s.do("writer", "PUT /v1/kv/b/k", "v", "If-None-Match", "*").expect(412, "")
	s.do("direct", "GET /v1/kv/b/k", "").expect(200, "v")
	if r := s.do("leader", "GET /v1/kv/b/k", ""); r.body != "v" {
		t.Errorf("STREAM.MSG.GET does not suffice: %s", r.body)
	}
	s.do("writer", "DELETE /v1/kv/b/k", "", "If-Match", `"1"`).expect(204, "")

	s.do("orders", "POST /v1/publish/last", "").expect(403, "")
	s.WaitFor(`"last"`)
	for _, line := range s.Log() {
		if text := fmt.Sprint(line); strings.Contains(text, "Violation") && !strings.Contains(text, `"last"`) {
			t.Error(text)
		}
	}
}

func TestRightsApplyWhenARequestNamesTheServersOwnDomain(t *testing.T) {
	t.Parallel()
	config := app(publisher("reader", "$JS.API.CONSUMER.>", "$JS.API.STREAM.INFO.*"))
	s := start(t, strings.Replace(config, "store_dir: store", "store_dir: store, domain: hub", 1))
	s.withData()
	s.do("reader", "GET "+ordersPath+"?domain=hub&after=9", "").expect(409, "") // which needs the stream's info
}

func TestRightsApplyToTheSubjectsThatAMappingMakes(t *testing.T) {
	t.Parallel()
	config := app(publisher("reader", "$JS.API.CONSUMER.>", "$JS.API.STREAM.INFO.*"))
	s := start(t, strings.Replace(config, "jetstream: enabled",
		`jetstream: enabled, mappings { "$JS.alias.API.>": "$JS.API.>" }`, 1))
	s.withData()
	s.do("reader", "GET "+ordersPath+"?domain=alias&after=9", "").expect(409, "") // which needs the stream's info
}
