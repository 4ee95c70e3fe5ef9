package line

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/nats-io/nats.go"

	"github.com/trellismq/trellis/auth-drivers/userpass"
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/sdk/auth"
)

// logIn has the code that docs/plugins/modules.md shows for a remote caller.
func logIn(h *module.Host, r *http.Request, user, password string) error {
	caller := module.Caller{Remote: netip.MustParseAddrPort(r.RemoteAddr), TLS: r.TLS}
	nc, err := nats.Connect("", nats.InProcessServer(h.ForCaller(caller)), nats.UserInfo(user, password),
		nats.NoReconnect())
	if err == nil {
		nc.Close()
	}
	return err
}

func TestThePagesCodeLogsACallerIn(t *testing.T) {
	t.Parallel()
	var h *module.Host
	front := module.Module{
		Name:    "front",
		Drivers: host.Drivers{Auth: []auth.Driver{userpass.Driver{}}},
		New: func(given *module.Host) []module.Component {
			h = given
			return nil
		},
	}
	s, err := program.New(program.Options{Config: users, Modules: []module.Module{front}})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Shutdown()
	if err := s.Start(); err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequest("GET", "/", nil)
	if err := logIn(h, r, "cy", "secret"); err != nil {
		t.Errorf("with the password: %v", err)
	}
	if err := logIn(h, r, "cy", "wrong"); !errors.Is(err, nats.ErrAuthorization) {
		t.Errorf("with a wrong password: %v", err)
	}
}
