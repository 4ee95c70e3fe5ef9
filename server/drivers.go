package server

import (
	"github.com/trellismq/trellis/auth-drivers/callout"
	"github.com/trellismq/trellis/auth-drivers/http"
	"github.com/trellismq/trellis/auth-drivers/jwt"
	"github.com/trellismq/trellis/auth-drivers/ldap"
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
	"github.com/trellismq/trellis/sdk/storage/object"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/storage-drivers/objects/dir"
	"github.com/trellismq/trellis/storage-drivers/tiered"
	"github.com/trellismq/trellis/wasm"
	"github.com/trellismq/trellis/wasm/script"
)

// Drivers lists the auth, storage and transform drivers and the plugin runtimes that a configuration can name.
type Drivers = host.Drivers

// BuiltinDrivers returns the drivers and runtimes of the trellis program. The caller may add to the lists.
// The build tag slim leaves out the SQL and S3 drivers, and the libraries of scripts, schemas and rules.
func BuiltinDrivers() Drivers {
	stores := append([]storage.Driver{file.Driver{}, memory.Driver{}}, sqlDrivers()...)
	return Drivers{
		Auth: []auth.Driver{
			jwt.Driver{},
			nkey.Driver{},
			tlsmap.Driver{},
			userpass.Driver{},
			token.Driver{},
			callout.Driver{},
			oidc.Driver{},
			ldap.Driver{},
			http.Driver{},
			sqlAuthDriver(),
		},
		Storage:        append(stores, TieredDriver(stores)),
		OmittedStorage: omittedStorage(),
		Transform: []transform.Driver{
			mapping.Driver{},
			identity.Driver{},
			ratelimit.Driver{},
			schema.Driver{},
			rule.Driver{},
		},
		Runtimes: []host.Runtime{
			process.NewPrograms(),
			process.NewAddresses(),
			wasm.Runtime{},
			script.Runtime{},
		},
	}
}

// TieredDriver returns a storage driver named "tiered" that can wrap the given storage drivers, and use the built-in
// object drivers as well as those given. A program with drivers of its own puts it in place of the built-in one.
func TieredDriver(local []storage.Driver, objects ...object.Driver) storage.Driver {
	return tiered.New(local, append([]object.Driver{dir.Driver{}, s3Driver()}, objects...)...)
}
