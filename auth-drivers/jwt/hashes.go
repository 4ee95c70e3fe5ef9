package jwt

import (
	"errors"
	"fmt"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/auth-drivers/internal/grants"
	"github.com/trellismq/trellis/internal/base/accounthash"
	"github.com/trellismq/trellis/internal/base/jwtread"
	"github.com/trellismq/trellis/sdk/auth"
)

// replaceHashes replaces the account hash functions in the exports, imports and mappings of an account.
func replaceHashes(a *auth.Account) error {
	var errs []error
	replace := func(names accounthash.Names, subjects ...*string) {
		for _, name := range subjects {
			replaced, err := names.Replace(*name)
			*name = replaced
			errs = append(errs, err)
		}
	}
	own := accounthash.Names{Own: a.Name}
	for i := range a.Exports {
		replace(own, &a.Exports[i].Subject)
	}
	for i := range a.Imports {
		m := &a.Imports[i]
		replace(accounthash.Names{Own: a.Name, Import: m.Account}, &m.Subject, &m.To, &m.Prefix)
	}
	for i := range a.Mappings {
		m := &a.Mappings[i]
		replace(own, &m.Source)
		for j := range m.Destinations {
			replace(own, &m.Destinations[j].Subject)
		}
	}
	return errors.Join(errs...)
}

// checkDenials refuses an account hash function in the deny lists of the default permissions and of the scopes.
func checkDenials(claims *jwt.AccountClaims) error {
	if err := grants.CheckDenials(claims.DefaultPermissions); err != nil {
		return fmt.Errorf("default permissions: %w", err)
	}
	for key, scope := range claims.SigningKeys {
		user, ok := scope.(*jwt.UserScope)
		if !ok {
			continue
		}
		if err := grants.CheckDenials(user.Template.Permissions); err != nil {
			return fmt.Errorf("signing key %s: %w", jwtread.ID(key), err)
		}
	}
	return nil
}
