package callout

import (
	"fmt"
	"slices"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/auth-drivers/internal/grants"
	"github.com/trellismq/trellis/auth-drivers/internal/inquiry"
	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/sdk/option"
)

var (
	issuerOption = option.Text("issuer").Required().
			Doc("Public account key that signs the service's responses and user JWTs.").
			Check(func(n *option.Node, key string) {
			if !nkeys.IsValidPublicAccountKey(key) {
				n.Errorf("%q is not a valid public account key", key)
			}
		})
	accountOption = option.Text("account").
			Doc("Account of the service; default: the global account.")
	usersOption = option.Texts("auth_users").Required().
			Doc("User names and nkeys that bypass the callout.")
	xkeyOption = option.Text("xkey").
			Doc("Public curve key of the service; requests are encrypted with it.").
			Check(func(n *option.Node, key string) {
			if key != "" && !nkeys.IsValidPublicCurveKey(key) {
				n.Errorf("%q is not a valid public curve key", key)
			}
		})
	allowedOption = option.Texts("allowed_accounts").
			Doc("Accounts delegated to the service besides the global account; default: all.")
	accountsOption = option.Texts("accounts").Required().
			Doc("Accounts that the service may bind users to.")
	patternsOption = option.Texts("account_patterns").
			Doc("Patterns of further accounts that the service may bind users to.")
	algorithmsOption = grants.AlgorithmsOption()

	table = option.NewTable(
		issuerOption, accountOption, usersOption, xkeyOption, allowedOption, accountsOption, patternsOption,
		algorithmsOption).Preflight(checkAlgorithms)
)

// checkAlgorithms refuses keys with which no login could succeed.
func checkAlgorithms(s *option.Settings) error {
	allowed := algorithm.Allowed(algorithmsOption.Get(s))
	if err := allowed.CheckKey(issuerOption.Get(s)); err != nil {
		return fmt.Errorf("auth_callout issuer: %w", err)
	}
	isXWing := nkeys.Algorithm(xkeyOption.Get(s)).IsPostQuantum()
	if isXWing && !slices.ContainsFunc(algorithm.PostQuantum, allowed.Allows) {
		return inquiry.ErrNeedsMLDSA
	}
	return nil
}
