//go:build slim

package server

import (
	"context"
	"errors"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

var errNoSQLAuth = errors.New(`authenticator driver "sql" is not available: this is a slim build; ` +
	"install the full build, or build without -tags slim")

// omittedSQLAuth refuses its settings, with the reason.
type omittedSQLAuth struct{}

func sqlAuthDriver() auth.Driver { return omittedSQLAuth{} }

func (omittedSQLAuth) Describe() auth.Description {
	refuse := func(n *option.Node, _ *option.Settings) { n.Errorf("%v", errNoSQLAuth) }
	return auth.Description{
		Name: "sql", Summary: "not available in a slim build", Options: option.NewTable().IgnoreUnknown().Check(refuse),
	}
}

func (omittedSQLAuth) Open(context.Context, *option.Settings, host.Host) (auth.Authenticator, error) {
	return nil, errNoSQLAuth
}
