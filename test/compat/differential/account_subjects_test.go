package differential

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/accounthash"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/server"
)

// pendingSubjects returns the subjects of what a subscription has got, once all published messages have arrived.
func pendingSubjects(t *testing.T, publisher, subscriber *nats.Conn, sub *nats.Subscription) (subjects []string) {
	t.Helper()
	natsgo.Flush(t, publisher)
	natsgo.Flush(t, publisher) // the first PONG may be written before the message
	natsgo.Flush(t, subscriber)
	for n, _, _ := sub.Pending(); n > 0; n-- {
		m, err := sub.NextMsg(server.Patience)
		if err != nil {
			t.Fatal(err)
		}
		subjects = append(subjects, m.Subject)
	}
	return subjects
}

func TestLiteralStreamImportsTakeTheirLocalSubjectAsWritten(t *testing.T) {
	t.Parallel()
	locals := []string{"in.a", "in.*", "in.>", "*.a", "in.*.*", "in.$1", "in.{{wildcard(1)}}"}
	config := `accounts { OUT { users: [{user: out, password: p}], exports: [{stream: "out.>"}] }` + "\n"
	for i, local := range locals {
		config += fmt.Sprintf(`IN%d { users: [{user: in%[1]d, password: p}], `+
			`imports: [{stream: {account: OUT, subject: out.a}, to: %q}] }`+"\n", i, local)
	}
	requireSame(t, "literal import", both(startBoth(t, config+"}"), func(s *server.Server) any {
		got, out := make(map[string][]string), natsgo.Connect(t, s.URL("out:p"))
		for i, local := range locals {
			in := natsgo.Connect(t, s.URL(fmt.Sprintf("in%d:p", i)))
			for _, pattern := range []string{local, "in.a", "in.*", "in.>", "in.a.b", ">", "out.a"} {
				// nats-server misses this overlap, in which neither subject contains the other.
				if local == "*.a" && (pattern == "in.*" || pattern == "in.>") {
					continue
				}
				sub := natsgo.Subscribe(t, in, pattern)
				natsgo.Flush(t, in)
				natsgo.Publish(t, out, "out.a", "")
				natsgo.Publish(t, out, "out.b", "")
				got[local+" by "+pattern] = pendingSubjects(t, out, in, sub)
				_ = sub.Unsubscribe()
			}
		}
		return got
	}))
}

func TestTraceOnlyMessagesAreWithheldAlike(t *testing.T) {
	t.Parallel()
	headers := []nats.Header{{}}
	for _, choice := range [][]string{
		{"Nats-Trace-Dest", "trace", "trace.*", "trace disabled"}, {"Nats-Trace-Only", "true", "false"},
		{"Nats-Trace-Origin-Account", "A"}, {"traceparent", "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"},
	} {
		for _, h := range headers {
			for _, value := range choice[1:] {
				headers = append(headers, maps.Clone(h))
				headers[len(headers)-1].Set(choice[0], value)
			}
		}
	}
	requireSame(t, "trace headers", both(startBoth(t, ""), func(s *server.Server) any {
		got, nc := make(map[string][]string), natsgo.Connect(t, s.URL(""))
		sub := natsgo.Subscribe(t, nc, "data")
		for _, h := range headers {
			if err := nc.PublishMsg(&nats.Msg{Subject: "data", Header: h}); err != nil {
				t.Fatal(err)
			}
			got[fmt.Sprint(h)] = pendingSubjects(t, nc, nc, sub)
		}
		return got
	}))
}

func TestRestrictedSystemExportsLeaveTheAutomaticImports(t *testing.T) {
	t.Parallel()
	config := `system_account: SYS
		accounts {
		  SYS { exports: [{service: "$SYS.REQ.>", accounts: [OPS]}] }, OPS {}, A { users: [{user: a, password: p}] }
		}`
	onBoth(t, startBoth(t, config), func(t *testing.T, s *server.Server) {
		nc := natsgo.Connect(t, s.URL("a:p"))
		for _, subject := range []string{"USER.INFO", "ACCOUNT.PING.CONNZ", "SERVER.PING.CONNZ", "ACCOUNT.PING.STATZ"} {
			if data := field(responseTo(t, nc, "$SYS.REQ."+subject, ""), "data"); data == missing {
				t.Errorf("%s has no data", subject)
			}
		}
	})
}

func TestAccountHashesInAConfiguration(t *testing.T) {
	t.Parallel()
	const config = `OWN = "var.{{account-hash()}}"
		accounts {
		  A {
		    users: [{user: a, password: p}]
		    exports: [{stream: "s.{{account-hash()}}.*"}, {stream: "p.{{Account-Hash()}}"}, {stream: $OWN}
		      {service: "q.{{account-hash()}}"}]
		  }
		  B {
		    users: [{user: b, password: p}]
		    imports: [
		      {stream: {account: A, subject: "s.{{account-hash-import()}}.*"}, to: "in.{{account-hash()}}.*"}
		      {stream: {account: A, subject: "p.{{account-hash-import()}}"}, prefix: "{{account-hash()}}"}
		      {stream: {account: A, subject: "var.{{account-hash-import()}}"}}
		      {service: {account: A, subject: "q.{{account-hash-import()}}"}, to: "ask.{{account-hash()}}"}
		    ]
		    mappings {
		      "m.{{account-hash()}}.*": "n.{{account-hash()}}.{{wildcard(1)}}"
		      w: [{destination: "w.{{account-hash()}}", weight: 100}]
		    }
		  }
		}`
	hashes := strings.NewReplacer("<A>", accounthash.Of("A"), "<B>", accounthash.Of("B"))
	onBoth(t, startBoth(t, config), func(t *testing.T, s *server.Server) {
		for _, path := range []string{
			"a s.<A>.x b in.<B>.x", "a p.<A> b <B>.p.<A>", "a var.<A> b var.<A>", "b ask.<B> a q.<A>",
			"b m.<B>.x b n.<B>.x", "b w b w.<B>",
		} {
			words := strings.Fields(hashes.Replace(path))
			from, to := natsgo.Connect(t, s.URL(words[0]+":p")), natsgo.Connect(t, s.URL(words[2]+":p"))
			sub := natsgo.Subscribe(t, to, ">")
			natsgo.Flush(t, to)
			natsgo.Publish(t, from, words[1], "")
			if got := pendingSubjects(t, from, to, sub); !slices.Equal(got, words[3:]) {
				t.Errorf("%s: got %q, want %q", path, got, words[3:])
			}
		}
	})
}

func TestAccountHashesInTheDenyListsOfARemote(t *testing.T) {
	t.Parallel()
	own, remote := accounthash.Of("$G"), accounthash.Of("HUB")
	inBothRoles(t, func(t *testing.T, first, second string) {
		hub, address := startHub(t, first, `accounts { HUB { users: [{user: u, password: p}] } }`, "")
		spoke := startSpoke(t, second, `mappings { m: "m.{{account-hash()}}" }`, "nats://u:p@"+address, `
			deny_exports: ["up.{{account-hash()}}", "up.{{account-hash-leaf-remote()}}"]
			deny_imports: ["down.{{account-hash()}}", "down.{{account-hash-leaf-remote()}}"]`)
		center, edge := natsgo.Connect(t, hub.URL("u:p")), natsgo.Connect(t, spoke.URL(""))
		up, down := natsgo.Subscribe(t, center, "up.*"), natsgo.Subscribe(t, edge, "down.*")
		mapped := natsgo.Subscribe(t, center, "m.*")
		expectBothWays(t, center, edge)
		for _, token := range []string{own, remote, "other"} {
			natsgo.Publish(t, edge, "up."+token, "")
			natsgo.Publish(t, center, "down."+token, "")
		}
		natsgo.Publish(t, edge, "m", "")
		natsgo.Expect(t, up, "up.other", "")
		natsgo.Expect(t, down, "down.other", "")
		natsgo.Expect(t, mapped, "m."+own, "")
	})
}
