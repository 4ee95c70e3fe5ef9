package testcluster

import (
	"github.com/trellismq/trellis/auth-drivers/callout"
	"github.com/trellismq/trellis/auth-drivers/http"
	"github.com/trellismq/trellis/auth-drivers/jwt"
	"github.com/trellismq/trellis/auth-drivers/nkey"
	"github.com/trellismq/trellis/auth-drivers/oidc"
	"github.com/trellismq/trellis/auth-drivers/tlsmap"
	"github.com/trellismq/trellis/auth-drivers/token"
	"github.com/trellismq/trellis/auth-drivers/userpass"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/process"
	"github.com/trellismq/trellis/plugins/transforms/identity"
	"github.com/trellismq/trellis/plugins/transforms/ratelimit"
	"github.com/trellismq/trellis/plugins/transforms/rule"
	"github.com/trellismq/trellis/plugins/transforms/schema"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/storage-drivers/objects/dir"
	"github.com/trellismq/trellis/storage-drivers/objects/s3"
	"github.com/trellismq/trellis/storage-drivers/tiered"
	"github.com/trellismq/trellis/wasm"
	"github.com/trellismq/trellis/wasm/script"
)

// Drivers returns the built-in drivers except those of SQL and LDAP, which few tests need and are slow to link.
// Further storage drivers are added to them.
func Drivers(further ...storage.Driver) host.Drivers {
	stores := append([]storage.Driver{file.Driver{}, memory.Driver{}}, further...)
	return host.Drivers{
		Auth: []auth.Driver{
			jwt.Driver{}, nkey.Driver{}, tlsmap.Driver{}, userpass.Driver{}, token.Driver{}, callout.Driver{},
			oidc.Driver{}, http.Driver{},
		},
		Storage: append(stores, tiered.New(stores, dir.Driver{}, s3.Driver{})),
		Transform: []transform.Driver{
			mapping.Driver{}, identity.Driver{}, ratelimit.Driver{}, schema.Driver{}, rule.Driver{},
		},
		Runtimes: []host.Runtime{process.NewPrograms(), process.NewAddresses(), wasm.Runtime{}, script.Runtime{}},
	}
}
