package userpass

import (
	"github.com/trellismq/trellis/auth-drivers/internal/roster"
	"github.com/trellismq/trellis/sdk/option"
)

var (
	requirePassword = option.Switch("require_password").
			Doc("Refuse login by name for users without a password, which are meant for certificate mapping.")

	table = option.NewTable(roster.Option, requirePassword)
)
