package deployment

import (
	"errors"
	"fmt"

	"github.com/urfave/cli/v3"

	"github.com/trellismq/trellis/cmd/commands/internal/remedy"
	"github.com/trellismq/trellis/cmd/commands/internal/usage"
	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/plugins/deployments/api"
)

// This file says which accounts a change covers, and which it leaves out.

// checkOwner refuses an --owner that names no single account. An empty variable in a script must not turn a tenant's
// change into one for all accounts.
func checkOwner(cmd *cli.Command) error {
	switch {
	case cmd.Count("owner") > 1:
		return usage.Errorf("the command takes one --owner: run it once for each account")
	case cmd.IsSet("owner") && cmd.String("owner") == "":
		return usage.Errorf("--owner is empty: name the account of a tenant, or leave the flag out")
	}
	return nil
}

// coveredAccounts names the accounts to which a version of an owner's transform applies.
func coveredAccounts(owner string, v *api.Version) string {
	if owner != "" {
		return "account " + printable.Line(owner)
	}
	if names := v.Accounts(); len(names) > 0 {
		return "the accounts " + printable.List(names)
	}
	return "all accounts but the system account"
}

// scope returns the lines that follow the summary of a change.
func scope(r *api.Result) (lines string) {
	switch {
	case r.Current != nil:
		lines = "It applies to " + coveredAccounts(r.Owner, r.Current) + "\n"
	case r.Previous != nil:
		lines = "It applied to " + coveredAccounts(r.Owner, r.Previous) + "\n"
	}
	if len(r.Namesakes) > 0 {
		lines += "These accounts keep their own transform of that name: " + printable.List(r.Namesakes) + "\n"
	}
	return lines
}

// adviseOnOwner adds the tenants that have a transform to the error that the operator has none of its name.
func adviseOnOwner(cmd *cli.Command, err error) error {
	failure, ok := errors.AsType[*api.Error](err)
	if !ok || len(failure.Namesakes) == 0 {
		return err
	}
	next := ". Choose one with --owner" // a pasted command must not change a tenant that the user has not named
	if cmd.Name == "history" {
		next = remedy.ForEach(cmd, "owner", failure.Namesakes)
	}
	return fmt.Errorf("%w\nThese accounts have a transform of that name: %s%s", err,
		printable.List(failure.Namesakes), next)
}
