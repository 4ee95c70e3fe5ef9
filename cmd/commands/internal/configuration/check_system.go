package configuration

import (
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/jwtread"
	"github.com/trellismq/trellis/sdk/option"
)

// checkSystemAccount reports a system account that is named by its public key, and whose JWT a start could not find.
// A resolver other than MEMORY may get it later, and so may an authenticator.
func checkSystemAccount(o *config.Options, report *option.Report) {
	key, resolver := o.System.Account, o.Operator.Resolver
	if !nkeys.IsValidAccountID(key) || len(o.Auth) > 0 || len(o.Accounts) > 0 {
		return
	}
	if !configured.OperatorMode(o) {
		report.Errorf(o.Pos("system_account"), "system_account is the key of an account JWT, which needs an operator")
		return
	}
	if resolver == nil || resolver.Type != config.ResolverMemory {
		return
	}
	claims, err := jwtread.Account(o.Operator.Preload[key], nil)
	if err != nil || claims.Subject != key {
		report.Errorf(o.Pos("resolver"), "resolver_preload lacks a valid JWT of the system account %s; add it", key)
	}
}
