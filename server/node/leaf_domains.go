package node

import (
	"fmt"
	"slices"

	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/core/subject/mapping"
)

// useDefaultDomains applies default_js_domain to the configured accounts that have no JetStream here.
func useDefaultDomains(d *account.Definitions, o *config.Options) error {
	isDefault := func(a account.Definition) bool { return a.Name == account.Default }
	if o.DefaultJSDomain[account.Default] != "" && !slices.ContainsFunc(d.Accounts, isDefault) {
		d.Accounts = append(d.Accounts, account.Definition{Name: account.Default, Limits: account.Unlimited()})
	}
	for i := range d.Accounts {
		if err := useDefaultDomain(&d.Accounts[i], o); err != nil {
			return err
		}
	}
	return nil
}

// useDefaultDomain maps the JetStream API of an account to that of its default domain, if it has one.
func useDefaultDomain(d *account.Definition, o *config.Options) error {
	domain := o.DefaultJSDomain[d.Name]
	if domain == "" || configured.JetStreamFor(o, d.Name) {
		return nil
	}
	d.Domain = domain
	remote := "$JS." + domain + ".API."
	routes := map[string]string{"$KV.>": remote + "$KV.>", "$OBJ.>": remote + "$OBJ.>"}
	for _, group := range []string{"INFO", "STREAM.>", "CONSUMER.>", "DIRECT.>", "META.>", "SERVER.>", "ACCOUNT.>"} {
		routes["$JS.API."+group] = remote + group
	}
	for source, destination := range routes {
		if slices.ContainsFunc(d.Mappings, func(m *mapping.Mapping) bool { return m.Source() == source }) {
			continue
		}
		m, err := mapping.New(source, []mapping.Destination{{Subject: destination, Weight: 100}})
		if err != nil {
			return fmt.Errorf("default_js_domain %q of account %q: %w", domain, d.Name, err)
		}
		d.Mappings = append(slices.Clip(d.Mappings), m)
	}
	return nil
}
