package broker_test

import (
	"testing"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/broker/brokertest"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestDeniedStoredSubjectCountsAsReachedOnlyWithSkipDenied(t *testing.T) {
	t.Parallel()
	j := new(judge)
	j.set(accept(auth.Identity{Permissions: &auth.Permissions{Subscribe: auth.Subjects{Deny: []string{"a.secret"}}}}))
	b := brokertest.Start(t, broker.Options{Authenticator: j})
	client := wire.Ready(t, b.Addr().String(), `"user":"joe"`)
	client.Send("SUB a.* 1\r\nSUB plain 2\r\nSUB shared group 3\r\n") // the wildcard turns the check on
	client.Sync()

	cases := []struct {
		to, subject         string
		skipDenied, reached bool
	}{
		{"plain", "a.secret", false, false},
		{"plain", "a.secret", true, true},
		{"nowhere", "a.secret", true, false},
		{"shared", "a.secret", false, false},
		{"shared", "a.secret", true, true},
		{"plain", "a.open", false, true},
	}
	var batch []broker.Outgoing
	for _, c := range cases {
		batch = append(batch, broker.Outgoing{
			To: []byte(c.to), Subject: []byte(c.subject), Body: []byte("x"), SkipDenied: c.skipDenied,
		})
	}
	if err := newCollector(t, b).service.Send("", batch); err != nil {
		t.Fatal(err)
	}
	for i, c := range cases {
		if batch[i].Reached != c.reached {
			t.Errorf("%+v: Reached is %t", c, batch[i].Reached)
		}
	}
	client.Expect(wire.Msg("a.open", "2", "x"))
}
