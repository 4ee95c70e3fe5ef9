//go:build integration

package streams

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

const rightsAccounts = `
CONSUMERS: {service: {account: A, subject: "$JS.API.CONSUMER.CREATE.NEWS.>"}, to: "a.CONSUMER.CREATE.NEWS.>"}
accounts {
  A { jetstream: on, exports: [{service: "$JS.API.>"}, {service: "out.>"}, {service: "make.*"}]
    mappings { "make.*": "$JS.API.CONSUMER.CREATE.NEWS.{{wildcard(1)}}" }
    users: [
      {user: owner, password: p}
      {user: manager, password: p, permissions { publish: "$JS.API.CONSUMER.>" }}
      {user: denied, password: p, permissions { publish { deny: "out.*" } }}
      {user: publisher, password: p, permissions { publish: ["$JS.API.CONSUMER.>", "out.>"] }}
  ] }
  READER { users: [{user: reader, password: p}], imports: [$CONSUMERS, {service: {account: A, subject: "make.*"}}] }
  WRITER { imports: [$CONSUMERS, {service: {account: A, subject: "out.>"}, to: "theirs.>"}], users: [
    {user: writer, password: p}
    {user: writer-denied, password: p, permissions { publish { deny: "theirs.price" } }}
  ] }
  WHOLE { imports: [{service: {account: A, subject: "$JS.API.>"}, to: "a.>"}], exports: [{service: "a.>"}], users: [
    {user: whole, password: p}
    {user: whole-careful, password: p, permissions { publish { deny: "a.STREAM.DELETE.*" } }}
    {user: whole-but-one, password: p, permissions { publish { deny: "a.STREAM.*.SECRET" } }}
    {user: whole-news, password: p, permissions { publish: ["a.CONSUMER.>", "a.STREAM.*.NEWS"] }}
    {user: whole-manager, password: p, permissions { publish: "a.CONSUMER.>" }}
  ] }
  FAR { users: [{user: far, password: p}], imports: [{service: {account: WHOLE, subject: "a.CONSUMER.>"}}] }
  FARWHOLE { users: [{user: far-whole, password: p}], imports: [{service: {account: WHOLE, subject: "a.>"}}] }
}
`

func TestConsumerPublishesOnlyWhereItsRequesterMay(t *testing.T) {
	t.Parallel()
	const own, imported = "$JS.hub.API.CONSUMER.CREATE.NEWS.", "a.CONSUMER.CREATE.NEWS."
	leafPort := freeport.Addr(t)
	hub := server.Start(t, server.Options{Config: rightsAccounts +
		fmt.Sprintf("jetstream { store_dir: data, domain: hub }\nleafnodes { listen: %q }", leafPort)})
	leafAs := func(user string) *server.Server {
		return server.Start(t, server.Options{Config: fmt.Sprintf(`
			leafnodes { remotes: [{url: "nats://%s:p@%s"}] }
			authorization { users: [{user: all, password: p}
				{user: few, password: p, permissions { publish: "$JS.>" }}] }`,
			user, leafPort)})
	}
	ownersLeaf := leafAs("owner")
	owner := natsgo.Connect(t, hub.URL("owner:p"))
	stream := jsonFields{"name": "NEWS", "subjects": []string{"news.>"}, "storage": "memory"}
	if refusal := apiRefusal(t, owner, "$JS.API.STREAM.CREATE.NEWS", stream); refusal != "" {
		t.Fatal(refusal)
	}
	for i, r := range []struct {
		on           *server.Server
		user, prefix string
		may          bool
	}{
		{hub, "owner", own, true}, {hub, "manager", own, false}, {hub, "denied", own, false},
		{hub, "publisher", own, true}, {hub, "reader", imported, false}, {hub, "reader", "make.", false},
		{hub, "writer", imported, true}, {hub, "writer-denied", imported, false}, {hub, "whole", imported, true},
		{hub, "whole-careful", imported, true}, {hub, "whole-manager", imported, false},
		{hub, "whole-but-one", imported, true}, {hub, "whole-news", imported, true},
		{hub, "far", imported, false}, {hub, "far-whole", imported, true},
		{ownersLeaf, "all", own, true}, {ownersLeaf, "few", own, false}, {leafAs("denied"), "all", own, false},
		{leafAs("reader"), "all", imported, false}, {leafAs("writer"), "all", imported, true},
	} {
		nc := natsgo.Connect(t, r.on.URL(r.user+":p"))
		poll.Until(t, func() error {
			_, err := nc.Request(r.prefix+"probe", []byte("{}"), time.Second)
			return err
		})
		for _, setting := range []string{"forward", "dead_letter"} {
			name, key := fmt.Sprint(setting, i), "trellis."+setting
			config := jsonFields{"durable_name": name, "ack_policy": "explicit", "filter_subject": "news.a"}
			expect := func(step string, by *nats.Conn, prefix string, accepted bool) {
				refusal := apiRefusal(t, by, prefix+name, jsonFields{"stream_name": "NEWS", "config": config})
				if accepted && refusal != "" || !accepted && !strings.Contains(refusal, "may not publish") {
					t.Errorf("%s of %s, %s: got %q", name, r.user, step, refusal)
				}
			}
			config["metadata"] = jsonFields{key: "out.price"}
			if r.may || r.prefix != own { // otherwise it is a permissions violation, which has no response
				expect("create", nc, r.prefix, r.may)
				expect("create by the owner", owner, own, true)
				expect("repeat", nc, r.prefix, true)
			}
			config["metadata"] = jsonFields{key: "out.price", "trellis.applied": `{"metadata":["` + key + `"]}`}
			expect("declare", owner, own, true)
			delete(config, "metadata")
			expect("omit the metadata", nc, r.prefix, true)
			config["max_ack_pending"] = 7
			expect("change a limit", nc, r.prefix, true)
			config["headers_only"] = true
			expect("drop the payloads", nc, r.prefix, r.may)
			delete(config, "headers_only")
			config["filter_subject"] = "news.b"
			expect("change the filter", nc, r.prefix, r.may)
		}
	}
	forged := nats.NewMsg(imported + "forged")
	forged.Header["Trellis-Rights"] = []string{"+>", "+>"}
	forged.Data = []byte(`{"stream_name":"NEWS","config":{"metadata":{"trellis.dead_letter":"out.price"}}}`)
	m, err := natsgo.Connect(t, hub.URL("reader:p")).RequestMsg(forged, natsgo.Patience)
	if err != nil || !strings.Contains(string(m.Data), "may not publish") {
		t.Errorf("with rights of its own choice: %v, %v", m, err)
	}
}

func TestImporterDeliversIntoAStreamOnlyIfItMayPublishThere(t *testing.T) {
	t.Parallel()
	s := server.Start(t, server.Options{Config: rightsAccounts + "jetstream { store_dir: data }"})
	owner := natsgo.Connect(t, s.URL("owner:p"))
	for name, subject := range map[string]string{"NEWS": "news.>", "OUT": "out.>", "AUDIT": "audited.>"} {
		stream := jsonFields{"name": name, "subjects": []string{subject}, "no_ack": name == "AUDIT"}
		if refusal := apiRefusal(t, owner, "$JS.API.STREAM.CREATE."+name, stream); refusal != "" {
			t.Fatal(refusal)
		}
	}
	for _, r := range []struct {
		user, name, to string
		may            bool
	}{
		{"reader", "a", "out.price", false}, {"reader", "a", "deliver.a", true}, {"reader", "a", "out.price", false},
		{"reader", "b", "audited.b", true}, {"whole", "c", "out.c", true}, {"writer", "d", "out.d", true},
		{"reader", "d", "out.d", true},
	} {
		body := jsonFields{"stream_name": "NEWS", "config": jsonFields{"durable_name": r.name, "deliver_subject": r.to}}
		refusal := apiRefusal(t, natsgo.Connect(t, s.URL(r.user+":p")), "a.CONSUMER.CREATE.NEWS."+r.name, body)
		if r.may && refusal != "" || !r.may && !strings.Contains(refusal, "may not publish") {
			t.Errorf("%+v: got %q", r, refusal)
		}
	}
}
