//go:build integration

package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/internal/base/accounthash"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/natsgo"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/wire"
)

// aliasConfig gives B the JetStream API of A under another name, and a service of C.
const aliasConfig = `accounts {
  A { users: [{user: a, password: s}], exports: [{service: "$JS.API.>"}] }
  B {
    users: [
      {user: b, password: s}
      {user: asker, password: s, permissions: {publish: [local, remote]}}
      {user: responder, password: s, permissions: {publish: {deny: ">"}, allow_responses: true}}
    ]
    imports: [{service: {account: A, subject: "$JS.API.>"}, to: "alias.>"}, {service: {account: C, subject: remote}}]
  }
  C { users: [{user: c, password: s}], exports: [{service: remote}] }
}`

func TestAllowResponsesPermitsNoCommand(t *testing.T) {
	t.Parallel()
	s := start(t, aliasConfig)
	responder := accepted(t, s, password("responder", "s"))
	responder.Send("SUB local 1\r\n")
	responder.Sync()
	commands := natsgo.Subscribe(t, natsgo.Connect(t, s.URL("a:s")), "$JS.API.STREAM.>")
	for reply, user := range map[string]string{"alias.STREAM.PURGE.S": "asker", "$JS.API.STREAM.PURGE.S": "b"} {
		accepted(t, s, password(user, "s")).Send(wire.PubReply("local", reply, "x"))
		responder.Expect(wire.MsgReply("local", "1", reply, "x"))
		responder.Send(wire.Pub(reply, ""))
		responder.ExpectErr(fmt.Sprintf("Permissions Violation for Publish to %q", reply))
	}
	natsgo.Publish(t, natsgo.Connect(t, s.URL("b:s")), "alias.STREAM.INFO.S", "own")
	natsgo.Expect(t, commands, "$JS.API.STREAM.INFO.S", "own")
}

func TestReplyOnAnAdvisorySubjectNeedsPermission(t *testing.T) {
	t.Parallel()
	asker := accepted(t, start(t, aliasConfig), password("asker", "s"))
	asker.Send(wire.PubReply("local", "$JS.EVENT.ADVISORY.API", "x"))
	asker.ExpectErr(`Permissions Violation for Publish with Reply of "$JS.EVENT.ADVISORY.API"`)
}

func TestResponseOfAnImportedServiceIsNoCommand(t *testing.T) {
	t.Parallel()
	s := start(t, aliasConfig)
	connect := func(user string) *nats.Conn { return natsgo.Connect(t, s.URL(user+":s")) }
	b, c := connect("b"), connect("c")
	commands, requests := natsgo.Subscribe(t, connect("a"), "$JS.API.STREAM.>"), natsgo.Subscribe(t, c, "remote")
	if err := connect("asker").PublishRequest("remote", "alias.STREAM.PURGE.S", []byte("x")); err != nil {
		t.Fatal(err)
	}
	natsgo.Publish(t, c, natsgo.Expect(t, requests, "remote", "x").Reply, "")
	natsgo.Flush(t, c)
	natsgo.Publish(t, b, "alias.STREAM.INFO.S", "own")
	natsgo.Expect(t, commands, "$JS.API.STREAM.INFO.S", "own")
}

func TestStreamSendsNoAcknowledgementsForUsers(t *testing.T) {
	t.Parallel()
	nc := natsgo.Connect(t, start(t, fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir())).URL(""))
	request := func(subject, body, want string) {
		t.Helper()
		m, err := nc.Request(subject, []byte(body), natsgo.Patience)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(m.Data), want) {
			t.Fatalf("%s: %s lacks %s", subject, m.Data, want)
		}
	}
	request("$JS.API.STREAM.CREATE.S", `{"name":"S","storage":"memory","subjects":["in.>"],`+
		`"republish":{"src":"in.>","dest":"$JS.>"}}`, `"did_create":true`)
	request("$JS.API.CONSUMER.CREATE.S", `{"stream_name":"S","config":{"deliver_subject":"$JS.ACK.W.c.1"}}`, "10112")
	request("$JS.API.STREAM.SNAPSHOT.S", `{"deliver_subject":"$JS.ACK.W.c.1.1.1.1.0"}`, "10015")
	republished := natsgo.Subscribe(t, nc, "$JS.*.W.>")
	request("in.ACK.W.c.1.1.1.1.0", "", `"seq":1`)
	request("in.other.W.c", "x", `"seq":2`)
	natsgo.Expect(t, republished, "$JS.other.W.c", "x")
}

func TestCalloutUserCannotReadOrAnswerOtherLogins(t *testing.T) {
	t.Parallel()
	c := startCallout(t, "", func(c *callout) { c.user = func(u *jwt.UserClaims) { u.Audience = "AUTH" } })
	conn := accepted(t, c.Server, password("nobody", "s"))
	conn.Send("SUB $SYS.REQ.USER.AUTH 1\r\n")
	conn.ExpectErr(`Permissions Violation for Subscription to "$SYS.REQ.USER.AUTH"`)
	conn.Send(wire.Pub("$SYS._INBOX.a.b", "x"))
	conn.ExpectErr(`Permissions Violation for Publish to "$SYS._INBOX.a.b"`)
	conn.Send("SUB > 2\r\n")
	conn.Sync()
	accepted(t, c.Server, password("another", "secret")).Send(wire.Pub("done", "x"))
	for got := conn.Next(); got != wire.Msg("done", "2", "x"); got = conn.Next() {
		if strings.Contains(got, "$SYS.REQ.USER.AUTH") || strings.Contains(got, "$SYS._INBOX.") {
			t.Fatalf("the user has read %s", got)
		}
	}
}

func TestCalloutUserHasItsNetworksAndLimits(t *testing.T) {
	t.Parallel()
	c := startCallout(t, "")
	issue := func(user func(*jwt.UserClaims)) { c.change(func() { c.user = user }) }
	issue(func(u *jwt.UserClaims) { u.Src.Add("192.0.2.0/24") })
	refused(t, c.Server, password("nobody", "s"))
	issue(func(u *jwt.UserClaims) { u.Pub.Deny.Add("a.{{account-hash()}}") })
	refused(t, c.Server, password("nobody", "s"))

	issue(func(u *jwt.UserClaims) { u.NatsLimits = jwt.NatsLimits{Payload: 4} })
	conn := accepted(t, c.Server, password("nobody", "s"))
	conn.Send("SUB a 1\r\n", wire.Pub("a", "1234"))
	conn.Expect(wire.Msg("a", "1", "1234"))
	conn.Send(wire.Pub("a", "12345"))
	conn.ExpectFatal("Maximum Payload Violation")
}

// leafOfB starts a hub with aliasConfig, and logs a leaf node in as b with these further members of CONNECT.
func leafOfB(t *testing.T, members string) (*server.Server, *wire.Conn) {
	t.Helper()
	address := freeport.Addr(t)
	s := start(t, fmt.Sprintf("%s\nleafnodes { listen: %q, authorization { timeout: 30 } }", aliasConfig, address))
	leaf := wire.Open(t, address)
	leaf.Send(`CONNECT {"name":"edge","user":"b","pass":"s"` + members + "}\r\n")
	return s, leaf
}

func TestResponseFromALeafNodeIsNoCommand(t *testing.T) {
	t.Parallel()
	s, leaf := leafOfB(t, "")
	commands := natsgo.Subscribe(t, natsgo.Connect(t, s.URL("a:s")), "$JS.API.STREAM.>")
	leaf.Send("LMSG alias.STREAM.PURGE.S 0\r\n\r\n", "LMSG alias.STREAM.PURGE.S $JS.ACK.T.c.1.1.1.1.0 0\r\n\r\n",
		"LMSG alias.STREAM.INFO.S _INBOX.x 3\r\nown\r\n")
	natsgo.Expect(t, commands, "$JS.API.STREAM.INFO.S", "own")
}

func TestMirrorOnALeafNodeDeletesItsConsumerThroughARenamedImport(t *testing.T) {
	t.Parallel()
	address := freeport.Addr(t)
	hub := start(t, fmt.Sprintf(`jetstream { store_dir: %q, domain: hub }
		leafnodes { listen: %q, authorization { timeout: 30 } }
		accounts {
		  A {
		    jetstream: enabled, users: [{user: a, password: s}]
		    exports: [{service: "$JS.API.>"}, {service: "$JS.FC.>"}, {stream: "copies.>"}]
		  }
		  B {
		    users: [{user: b, password: s}]
		    imports: [
		      {service: {account: A, subject: "$JS.API.>"}, to: "alias.>"}
		      {service: {account: A, subject: "$JS.FC.>"}}, {stream: {account: A, subject: "copies.>"}}
		    ]
		  }
		}`, t.TempDir(), address))
	leaf := start(t, fmt.Sprintf(`jetstream { store_dir: %q, domain: edge }
		leafnodes { remotes: [{url: "nats://b:s@%s"}] }`, t.TempDir(), address))
	upstream, edge := natsgo.Connect(t, hub.URL("a:s")), natsgo.Connect(t, leaf.URL(""))
	await := func(nc *nats.Conn, subject, body, want string) {
		t.Helper()
		poll.Until(t, func() error {
			m, err := nc.Request(subject, []byte(body), natsgo.Patience)
			if err == nil && !strings.Contains(string(m.Data), want) {
				return fmt.Errorf("%s: %s lacks %s", subject, m.Data, want)
			}
			return err
		})
	}
	await(upstream, "$JS.API.STREAM.CREATE.W", `{"name":"W","storage":"memory","retention":"workqueue"}`, `"created"`)
	await(upstream, "W", "x", `"seq":1`)
	await(edge, "$JS.API.STREAM.CREATE.M",
		`{"name":"M","storage":"memory","mirror":{"name":"W","external":{"api":"alias","deliver":"copies"}}}`,
		`"created"`)
	await(edge, "$JS.API.STREAM.INFO.M", "", `"messages":1`)
	await(upstream, "$JS.API.CONSUMER.NAMES.W", "", `"total":1`)
	await(edge, "$JS.API.STREAM.DELETE.M", "", `"success":true`)
	await(upstream, "$JS.API.CONSUMER.NAMES.W", "", `"total":0`)
}

func TestHubReplacesAccountHashesInTheDeniedImportsOfALeafNode(t *testing.T) {
	t.Parallel()
	s, leaf := leafOfB(t, `,"deny_pub":["x.{{account-hash-leaf-remote()}}"]`)
	b := natsgo.Connect(t, s.URL("b:s"))
	ready := natsgo.Subscribe(t, b, "ready")
	leaf.Send("LS+ x.*\r\n", "LMSG ready 0\r\n\r\n")
	natsgo.Expect(t, ready, "ready", "")
	natsgo.Publish(t, b, "x."+accounthash.Of("B"), "denied")
	natsgo.Publish(t, b, "x.other", "allowed")
	got := leaf.Next()
	for !strings.HasPrefix(got, "LMSG x.") {
		got = leaf.Next()
	}
	if !strings.HasPrefix(got, "LMSG x.other ") {
		t.Errorf("the leaf node got %q", got)
	}
}

func TestMirrorAnswersOnlyOnFlowControlSubjects(t *testing.T) {
	t.Parallel()
	s := start(t, fmt.Sprintf("jetstream { store_dir: %q }", t.TempDir()))
	nc, forger := natsgo.Connect(t, s.URL("")), accepted(t, s, `"headers":true`)
	creations, answers := natsgo.Subscribe(t, nc, "$JS.API.CONSUMER.CREATE.>"), natsgo.Subscribe(t, nc, "*.FC.forged")
	for _, stream := range [][2]string{{"S", `"subjects":["s"]`}, {"M", `"mirror":{"name":"S"}`}} {
		config := fmt.Sprintf(`{"name":%q,"storage":"memory",%s}`, stream[0], stream[1])
		if _, err := nc.Request("$JS.API.STREAM.CREATE."+stream[0], []byte(config), natsgo.Patience); err != nil {
			t.Fatal(err)
		}
	}
	const status = "NATS/1.0 100 FlowControl Request\r\n\r\n"
	var latest struct{ Config nats.ConsumerConfig }
	poll.Until(t, func() error {
		if m, err := creations.NextMsg(time.Millisecond); err == nil && json.Unmarshal(m.Data, &latest) != nil {
			t.Fatalf("the mirror has asked for %s", m.Data)
		}
		if latest.Config.DeliverSubject == "" {
			return errors.New("the mirror has no consumer")
		}
		for _, reply := range []string{"other.FC.forged", "$JS.FC.forged"} {
			forger.Send(wire.HPub(latest.Config.DeliverSubject+" "+reply, status, ""))
		}
		m, err := answers.NextMsg(10 * time.Millisecond)
		if err == nil && m.Subject != "$JS.FC.forged" {
			t.Fatalf("the mirror has answered on %s", m.Subject)
		}
		return err
	})
}
