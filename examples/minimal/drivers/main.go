package main

import (
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/trellismq/trellis/auth-drivers/callout"
	"github.com/trellismq/trellis/auth-drivers/jwt"
	"github.com/trellismq/trellis/auth-drivers/nkey"
	"github.com/trellismq/trellis/auth-drivers/tlsmap"
	"github.com/trellismq/trellis/auth-drivers/token"
	"github.com/trellismq/trellis/auth-drivers/userpass"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/storage-drivers/file"
	"github.com/trellismq/trellis/storage-drivers/memory"
	"github.com/trellismq/trellis/storage-drivers/sql/mysql"
	"github.com/trellismq/trellis/storage-drivers/sql/postgres"
	"github.com/trellismq/trellis/storage-drivers/sql/sqlite"
)

var drivers = map[string]plugin.Drivers{
	"callout":  {Auth: callout.Driver{}},
	"jwt":      {Auth: jwt.Driver{}},
	"nkey":     {Auth: nkey.Driver{}},
	"tlsmap":   {Auth: tlsmap.Driver{}},
	"token":    {Auth: token.Driver{}},
	"userpass": {Auth: userpass.Driver{}},
	"file":     {Storage: file.Driver{}},
	"memory":   {Storage: memory.Driver{}},
	"mysql":    {Storage: mysql.Driver{}},
	"postgres": {Storage: postgres.Driver{}},
	"sqlite":   {Storage: sqlite.Driver{}},
	"mapping":  {Transform: mapping.Driver{}},
}

func main() {
	names := slices.Sorted(maps.Keys(drivers))
	if len(os.Args) < 2 || !slices.Contains(names, os.Args[1]) {
		fmt.Fprintln(os.Stderr, "the first argument must be one of", names)
		os.Exit(2)
	}
	os.Exit(plugin.Run(drivers[os.Args[1]], os.Args[2:], os.Stdout, os.Stderr))
}
