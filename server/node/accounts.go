package node

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/account/exchange"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/internal/base/reserved"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/system"
)

// accountDefinitions returns the configured accounts with their implicit imports and mappings.
func accountDefinitions(o *config.Options) (account.Definitions, error) {
	d := account.Definitions{System: o.System.Account, NoSystem: o.System.Disabled, Cluster: configured.ClusterName(o)}
	for _, a := range o.Accounts {
		definition, err := accountDefinition(o, a)
		if err != nil {
			return d, fmt.Errorf("account %q: %w", a.Name, err)
		}
		d.Accounts = append(d.Accounts, definition)
	}
	maps, err := mappingRules(o.Mappings)
	if p := o.DefaultPermissions(); p != nil || maps != nil || len(o.ClientEvents) > 0 {
		d.Accounts = append(d.Accounts, account.Definition{
			Name: config.DefaultAccount, Limits: account.Unlimited(), DefaultPermissions: p, Mappings: maps,
			ClientEvents: o.ClientEvents,
		})
	}
	system.Share(&d)
	reserveCalloutSubject(&d, o)
	return d, errors.Join(err, joinDomain(&d, o), useDefaultDomains(&d, o))
}

// accountDefinition returns an account as it is written, without its implicit imports and mappings.
func accountDefinition(o *config.Options, a *config.Account) (account.Definition, error) {
	maps, err := mappingRules(a.Mappings)
	return account.Definition{
		Name: a.Name, Limits: accountLimits(a.Limits), DefaultPermissions: a.DefaultPermissions, Mappings: maps,
		Exports: o.Offers(a), Imports: a.Takes(), Trace: accountTrace(a.Trace), ClientEvents: a.ClientEvents,
	}, errors.Join(err, checkImportedEvents(a))
}

// checkImportedEvents refuses a stream import that could never deliver, because its local subjects are closed.
func checkImportedEvents(a *config.Account) error {
	if len(a.ClientEvents) == 0 {
		return nil
	}
	for _, i := range a.Takes() {
		local := cmp.Or(i.To, i.Subject)
		if i.Prefix != "" {
			local = i.Prefix + "." + i.Subject
		}
		if i.Kind == exchange.Streams && reserved.ClientEvents.Covers([]byte(local)) {
			return fmt.Errorf("with client_events, only the server publishes on %q: "+
				"give the import from account %q another prefix", local, i.Account)
		}
	}
	return nil
}

func accountTrace(configured *config.Trace) *account.Trace {
	if configured == nil {
		return nil
	}
	return &account.Trace{Destination: configured.Destination, Sampling: int(configured.Sampling)}
}

func mappingRules(configured []*mapping.Setting) ([]*mapping.Mapping, error) {
	var rules []*mapping.Mapping
	for _, m := range configured {
		rule, err := m.Rule()
		if err != nil {
			return nil, fmt.Errorf("mapping of %q: %w", m.Source, err)
		}
		rules = append(rules, rule)
	}
	return rules, nil
}

func accountLimits(l *config.AccountLimits) account.Limits {
	if l == nil {
		return account.Unlimited()
	}
	return account.Limits{
		MaxConnections:   l.MaxConnections,
		MaxSubscriptions: l.MaxSubscriptions,
		MaxPayload:       l.MaxPayload,
		MaxLeafnodes:     l.MaxLeafNodes,
	}
}

// reserveCalloutSubject stops users of the auth callout account from publishing authorization requests. Only the server
// may.
func reserveCalloutSubject(d *account.Definitions, o *config.Options) {
	if o.Authorization == nil || o.Authorization.Callout == nil {
		return
	}
	name := o.Authorization.Callout.Account
	for i := range d.Accounts {
		if d.Accounts[i].Name == name {
			d.Accounts[i].Reserved = append(d.Accounts[i].Reserved, host.CalloutSubject)
			return
		}
	}
	if name == config.DefaultAccount {
		d.Accounts = append(d.Accounts, account.Definition{
			Name: name, Limits: account.Unlimited(), Reserved: []string{host.CalloutSubject},
		})
	}
}

// joinDomain maps the JetStream domain's API prefix in every account, so that accounts without JetStream get the usual
// error there too.
func joinDomain(d *account.Definitions, o *config.Options) error {
	if !configured.JetStream(o) || o.JetStream.Domain == "" {
		return nil
	}
	_, implied := configured.JetStreamAccounts(o)[config.DefaultAccount]
	isDefault := func(a account.Definition) bool { return a.Name == config.DefaultAccount }
	if implied && !slices.ContainsFunc(d.Accounts, isDefault) {
		d.Accounts = append(d.Accounts, account.Definition{Name: config.DefaultAccount, Limits: account.Unlimited()})
	}
	var errs []error
	for i := range d.Accounts {
		errs = append(errs, configured.JoinDomain(&d.Accounts[i], o.JetStream.Domain))
	}
	return errors.Join(errs...)
}

// implicitParts returns the function that adds the implicit imports and mappings to an account that is not configured.
func implicitParts(o *config.Options) func(*account.Definition) {
	hasSystem := !o.System.Disabled && (o.System.Account != "" || !configured.OperatorMode(o))
	return func(d *account.Definition) {
		if hasSystem {
			system.ShareWith(d, configured.SystemAccount(o))
		}
		if len(d.Streams) == 0 || !configured.JetStream(o) {
			_ = useDefaultDomain(d, o) // an invalid domain leaves the account without JetStream
		}
		if configured.JetStream(o) && o.JetStream.Domain != "" {
			_ = configured.JoinDomain(d, o.JetStream.Domain) // the configuration has validated the domain
		}
	}
}
