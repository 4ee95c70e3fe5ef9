package build

import (
	"fmt"
	"slices"
	"strings"
)

// trellisModule is the path of our Go module.
const trellisModule = "github.com/trellismq/trellis"

// kind is the contract of a part.
type kind string

const (
	moduleKind    kind = "module"
	authKind      kind = "authenticator driver"
	storageKind   kind = "storage driver"
	objectKind    kind = "object driver"
	transformKind kind = "transform driver"
	runtimeKind   kind = "runtime"
)

var kinds = []kind{moduleKind, authKind, storageKind, objectKind, transformKind, runtimeKind}

// tieredDriver is made from the other storage drivers and the object drivers.
const tieredDriver = "tiered"

// part is a built-in module, driver or runtime.
type part struct {
	kind kind
	// name is unique among all kinds.
	name string
	// folder is its package, below trellisModule.
	folder string
	// value is the expression that makes it, after the name of the package.
	value string
	// implies names the parts without which it is of no use. A module's Needs come in addition.
	implies []string
	// core is set for the parts of cmd/trellis-core.
	core bool
}

// parts are those of cmd/trellis, in its order.
var parts = []part{
	// A cluster's metadata and the implicit store are files, whatever other stores there are.
	{kind: moduleKind, name: "streams", folder: "plugins/streams", value: "Module()",
		implies: []string{"file", "memory"}},
	{kind: moduleKind, name: "jetstream", folder: "plugins/jetstream", value: "Module()"},
	// No configuration says what will be deployed.
	{kind: moduleKind, name: "deployments", folder: "plugins/deployments", value: "Module()",
		implies: []string{"mapping", "identity", "ratelimit", "schema", "rule", "wasm", "script"}},
	{kind: moduleKind, name: "migration", folder: "plugins/migration", value: "Module()"},
	{kind: moduleKind, name: "declare", folder: "plugins/declare", value: "Module()"},
	{kind: moduleKind, name: "streaming", folder: "plugins/streaming", value: "Module()"},
	{kind: moduleKind, name: "mqtt", folder: "plugins/mqtt", value: "Module()"},
	{kind: moduleKind, name: "console", folder: "plugins/console", value: "Module()"},
	{kind: moduleKind, name: "httpapi", folder: "plugins/httpapi", value: "Module()"},
	{kind: moduleKind, name: "webhooks", folder: "plugins/webhooks", value: "Module()"},

	{kind: authKind, name: "jwt", folder: "auth-drivers/jwt", value: "Driver{}", core: true},
	{kind: authKind, name: "nkey", folder: "auth-drivers/nkey", value: "Driver{}", core: true},
	{kind: authKind, name: "tlsmap", folder: "auth-drivers/tlsmap", value: "Driver{}", core: true},
	{kind: authKind, name: "userpass", folder: "auth-drivers/userpass", value: "Driver{}", core: true},
	{kind: authKind, name: "token", folder: "auth-drivers/token", value: "Driver{}", core: true},
	{kind: authKind, name: "callout", folder: "auth-drivers/callout", value: "Driver{}", core: true},
	{kind: authKind, name: "oidc", folder: "auth-drivers/oidc", value: "Driver{}"},
	{kind: authKind, name: "ldap", folder: "auth-drivers/ldap", value: "Driver{}"},
	{kind: authKind, name: "http", folder: "auth-drivers/http", value: "Driver{}"},
	{kind: authKind, name: "sql", folder: "auth-drivers/sql", value: "Driver{}"},

	{kind: storageKind, name: "file", folder: "storage-drivers/file", value: "Driver{}"},
	{kind: storageKind, name: "memory", folder: "storage-drivers/memory", value: "Driver{}"},
	{kind: storageKind, name: "sqlite", folder: "storage-drivers/sql/sqlite", value: "Driver{}"},
	{kind: storageKind, name: "postgres", folder: "storage-drivers/sql/postgres", value: "Driver{}"},
	{kind: storageKind, name: "mysql", folder: "storage-drivers/sql/mysql", value: "Driver{}"},
	{kind: storageKind, name: tieredDriver, folder: "storage-drivers/tiered", value: "New",
		implies: []string{"file", "dir"}},

	{kind: objectKind, name: "dir", folder: "storage-drivers/objects/dir", value: "Driver{}",
		implies: []string{tieredDriver}},
	{kind: objectKind, name: "s3", folder: "storage-drivers/objects/s3", value: "Driver{}",
		implies: []string{tieredDriver}},

	{kind: transformKind, name: "mapping", folder: "core/subject/mapping", value: "Driver{}", core: true},
	{kind: transformKind, name: "identity", folder: "plugins/transforms/identity", value: "Driver{}"},
	{kind: transformKind, name: "ratelimit", folder: "plugins/transforms/ratelimit", value: "Driver{}"},
	{kind: transformKind, name: "schema", folder: "plugins/transforms/schema", value: "Driver{}"},
	{kind: transformKind, name: "rule", folder: "plugins/transforms/rule", value: "Driver{}"},

	{kind: runtimeKind, name: "process", folder: "plugins/process", value: "NewPrograms()", core: true},
	{kind: runtimeKind, name: "address", folder: "plugins/process", value: "NewAddresses()", core: true},
	{kind: runtimeKind, name: "wasm", folder: "wasm", value: "Runtime{}", core: true},
	{kind: runtimeKind, name: "script", folder: "wasm/script", value: "Runtime{}"},
}

func (p part) importPath() string { return trellisModule + "/" + p.folder }

func partNamed(name string) (part, bool) {
	i := slices.IndexFunc(parts, func(p part) bool { return p.name == name })
	if i < 0 {
		return part{}, false
	}
	return parts[i], true
}

// partsOf returns the parts of one kind in a list.
func partsOf(list []part, k kind) []part {
	return slices.DeleteFunc(slices.Clone(list), func(p part) bool { return p.kind != k })
}

func namesOf(list []part) (names []string) {
	for _, p := range list {
		names = append(names, p.name)
	}
	return names
}

// describe returns one indented line for each kind of part in a list.
func describe(list []part) string {
	var text strings.Builder
	for _, k := range kinds {
		if names := namesOf(partsOf(list, k)); len(names) > 0 {
			fmt.Fprintf(&text, "   %-22s %s\n", k+"s:", strings.Join(names, ", "))
		}
	}
	return text.String()
}
