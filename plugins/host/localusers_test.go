package host

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
)

// carrier is a runtime all of whose artefacts hold one driver.
type carrier struct {
	Runtime
	driver auth.Driver
}

func (carrier) Options() *option.Table { return option.NewTable() }

func (c carrier) Load(context.Context, *artefact.Artefact) (*artefact.Plugin, error) {
	return &artefact.Plugin{Auth: c.driver}, nil
}

func TestLocalUsersBehindAFailingPlugin(t *testing.T) {
	badge := func(ctx context.Context, _ string, attempt *auth.Attempt) (auth.Verdict, error) {
		switch attempt.Name {
		case "rejects":
			return auth.Verdict{Outcome: auth.Reject}, nil
		case "hangs":
			<-ctx.Done()
		}
		return auth.Verdict{}, errors.New("away")
	}
	const plugin = `{ process: badge }`
	for _, test := range []struct {
		before, does, user, password string
		want                         auth.Outcome
	}{
		{plugin, "fails", "derek", "secret", auth.Accept},
		{plugin, "hangs", "derek", "secret", auth.Accept},
		{plugin, "rejects", "derek", "secret", auth.Reject},
		{plugin, "fails", "derek", "wrong", auth.Reject},
		{plugin, "fails", "mallory", "secret", auth.Reject},
		{plugin, "fails", "guest", "secret", auth.Reject},
		{plugin + `, { driver: generous }`, "fails", "derek", "wrong", auth.Reject},
		{`{ process: badge, users: derek }`, "fails", "derek", "secret", auth.Reject},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := registry(t, &fake{name: "generous", answer: letIn("anybody", "")})
			r.runtimes = map[string]Runtime{"process": carrier{driver: &fake{name: "badge", reads: []auth.AttemptField{auth.ReadsClient}, answer: badge}}}
			a := NewAuthentication(NewPlugins(r, nil, ""), Environment{})
			defer a.Close(t.Context())
			reload(t, a, options(t, `authorization { users: [ { user: derek, password: secret }, { user: guest, password: secret } ] }
				no_auth_user: guest
				auth: [ `+test.before+`, { driver: userpass }, { driver: generous } ]`))
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			got, err := a.Authenticate(ctx, &auth.Attempt{Name: test.does, User: test.user, Password: test.password})
			if got.Outcome != test.want || ctx.Err() != nil {
				t.Errorf("%+v: %v, %v", test, got.Outcome, err)
			}
		})
	}
}
