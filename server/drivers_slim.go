//go:build slim

package server

import "github.com/trellismq/trellis/sdk/storage"

func sqlDrivers() []storage.Driver { return nil }

func omittedStorage() map[string]string {
	const reason = "this is a slim build, without the SQL drivers; install the full build, or build without -tags slim"
	return map[string]string{"sqlite": reason, "postgres": reason, "mysql": reason}
}
