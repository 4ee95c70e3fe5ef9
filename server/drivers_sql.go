//go:build !slim

package server

import (
	"github.com/trellismq/trellis/auth-drivers/sql"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/sql/mysql"
	"github.com/trellismq/trellis/storage-drivers/sql/postgres"
	"github.com/trellismq/trellis/storage-drivers/sql/sqlite"
)

func sqlDrivers() []storage.Driver {
	return []storage.Driver{sqlite.Driver{}, postgres.Driver{}, mysql.Driver{}}
}

func omittedStorage() map[string]string { return nil }

func sqlAuthDriver() auth.Driver { return sql.Driver{} }
