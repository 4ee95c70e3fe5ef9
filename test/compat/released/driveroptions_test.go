//go:build integration

package released

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/auth-drivers/callout"
	"github.com/trellismq/trellis/auth-drivers/http"
	"github.com/trellismq/trellis/auth-drivers/jwt"
	"github.com/trellismq/trellis/auth-drivers/ldap"
	"github.com/trellismq/trellis/auth-drivers/nkey"
	"github.com/trellismq/trellis/auth-drivers/oidc"
	"github.com/trellismq/trellis/auth-drivers/sql"
	"github.com/trellismq/trellis/auth-drivers/tlsmap"
	"github.com/trellismq/trellis/auth-drivers/token"
	"github.com/trellismq/trellis/auth-drivers/userpass"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/plugins/declare"
	"github.com/trellismq/trellis/plugins/httpapi"
	"github.com/trellismq/trellis/plugins/transforms/identity"
	"github.com/trellismq/trellis/plugins/transforms/ratelimit"
	"github.com/trellismq/trellis/plugins/transforms/rule"
	"github.com/trellismq/trellis/plugins/transforms/schema"
	"github.com/trellismq/trellis/plugins/webhooks"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/server"
)

// driverOptionNames lists the settings of the auth and transform drivers and of the modules, which the printed
// reference leaves out.
func driverOptionNames() []string {
	var names []string
	var walk func(prefix string, table *option.Table)
	walk = func(prefix string, table *option.Table) {
		if table == nil {
			return
		}
		for _, o := range table.Options() {
			for _, name := range o.Names() {
				names = append(names, prefix+name)
			}
			walk(prefix+o.Name+".", o.Table)
		}
	}
	for _, driver := range []auth.Driver{
		callout.Driver{}, jwt.Driver{}, nkey.Driver{}, tlsmap.Driver{}, token.Driver{}, userpass.Driver{},
		ldap.Driver{}, oidc.Driver{}, http.Driver{}, sql.Driver{},
	} {
		walk("auth("+driver.Describe().Name+").", driver.Describe().Options)
	}
	for _, driver := range []transform.Driver{
		mapping.Driver{}, identity.Driver{}, ratelimit.Driver{}, rule.Driver{}, schema.Driver{},
	} {
		walk("transforms("+driver.Describe().Name+").", driver.Describe().Options)
	}
	walk("modules.declare.", declare.Module().Options)
	walk("modules.httpapi.", httpapi.Module().Options)
	walk("modules.webhooks.", webhooks.Module().Options)
	return names
}

func TestAccountServerAcceptsEveryReleasedOption(t *testing.T) {
	t.Parallel()
	file := filepath.Join("testdata", "names", "account-server.conf")
	out, err := exec.Command(server.Binary(t), "account-server", "-c", file, "--dump").CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
