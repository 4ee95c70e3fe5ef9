//go:build integration

package auth

import (
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/wire"
)

func TestUserInfoIsTheRequestersOwn(t *testing.T) {
	t.Parallel()
	s := start(t, parties("A", "", "B", ""))
	a, b := in(t, s, "a", hears), in(t, s, "b")
	forged := fmt.Sprintf(`Nats-Request-Info: {"acc":"B","id":%v}`, b.Info()["client_id"])
	a.Send("SUB inbox 1\r\n")
	for _, line := range []string{forged, strings.ToLower(forged), "Other: x\n" + forged, "Odd(name): x"} {
		a.Send(wire.HPub("$SYS.REQ.USER.INFO inbox", "NATS/1.0\r\n"+line+"\r\n\r\n", ""))
		if got := a.Next(); !strings.Contains(got, `"user":"a"`) {
			t.Errorf("with %q: %s", line, got)
		}
	}
}
