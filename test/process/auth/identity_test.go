//go:build integration

package auth

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestTagsAndLimitsFromABackendApplyAndFollowARecheck(t *testing.T) {
	t.Parallel()
	store := usersInService(t)
	answering := func(members string) string { return store([]storedUser{{"ann", "first", json.RawMessage(members)}}) }
	config := answering(`{"display_name": "Ann Lee", "tags": ["free"], "max_payload": 4, "max_subscriptions": 1}`)
	s := server.Start(t, server.Options{Config: config, Args: web.AnyPort})
	awaitShown := func(text string) {
		web.Of(s, t).Until("/connz?auth=1", func(z web.Object) bool { return strings.Contains(toJSON(z), text) })
	}
	ann := accepted(t, s, password("ann", "first"))
	awaitShown(`"tags":["free"]`)
	ann.Send("SUB a 1\r\nSUB b 2\r\n")
	ann.ExpectErr("maximum subscriptions exceeded")
	large := accepted(t, s, password("ann", "first"))
	large.Send(wire.Pub("a", "12345"))
	large.ExpectFatal("Maximum Payload Violation")

	s.Reload(answering(`{"tags": ["paid"], "max_payload": -1, "max_subscriptions": 2}`))
	awaitShown(`"tags":["paid"]`)
	ann.Send("SUB b 2\r\n", wire.Pub("b", "12345"))
	received := ann.Next()
	for strings.HasPrefix(received, "INFO ") { // with the new max_payload
		received = ann.Next()
	}
	if received != wire.Msg("b", "2", "12345") {
		t.Errorf("after the re-check: %q", received)
	}
}

// Taken as permissions of its own, that would give all subjects to every user whose column allow_responses is false.
func TestRefusingResponsesInABackendLiftsNoDefaultPermission(t *testing.T) {
	t.Parallel()
	backend := usersInService(t)([]storedUser{
		{"alone", "first", json.RawMessage(`{"account": "A", "allow_responses": false}`)},
		{"with-publish", "first", json.RawMessage(`{"account": "A", "allow_responses": false, "publish": ">"}`)},
	})
	s := startProgram(t, strings.Replace(backend, "auth: [", "auth: [{driver: userpass}, ", 1)+`
		accounts { A {
			default_permissions { publish: b, subscribe: b }
			users: [
				{ user: default, password: first }
				{ user: requester, password: first, permissions { publish: ">" } }
			]
		} }`)
	requester := accepted(t, s, password("requester", "first"))
	of := func(user string) string { return abilities(accepted(t, s, password(user, "first")), requester) }
	got := fmt.Sprintln(of("default"), "|", of("alone"), "|", of("with-publish"))
	defaults, anyPublish := "pub:b sub:b queue:b replies:0", "pub:a.x pub:a.y pub:b sub:b queue:b replies:3"
	if want := fmt.Sprintln(defaults, "|", defaults, "|", anyPublish); got != want {
		t.Errorf("got  %swant %s", got, want)
	}
}

func TestRecheckClosesAConnectionAboveItsUsersLoweredSubscriptionLimit(t *testing.T) {
	t.Parallel()
	store := usersInService(t)
	limited := func(limit string) string {
		return store([]storedUser{{"ann", "first", json.RawMessage(`{"max_subscriptions": ` + limit + `}`)}})
	}
	s := server.Start(t, server.Options{Config: limited("3")})
	ann := accepted(t, s, password("ann", "first"))
	ann.Send("SUB a 1\r\nSUB b 2\r\n")
	ann.Sync()
	s.Reload(limited("1"))
	ann.ExpectFatal("maximum subscriptions exceeded")
}
