package declare

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/jetstream/api"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// checkOwner refuses an account or a template that cannot have streams.
func (p *plan) checkOwner(s *option.Settings, report *option.Report) {
	if !s.Has("template") {
		name := config.DefaultAccount
		if s.Has("account") {
			name = s.String("account")
		}
		if problem := p.accountProblem(name); problem != "" {
			report.Errorf(s.PosOf("account"), "account %q %s", name, problem)
		}
		return
	}
	name, templates := s.String("template"), p.options.AccountTemplates
	i := slices.IndexFunc(templates, func(t *config.AccountTemplate) bool { return t.Name == name })
	switch {
	case s.Has("account"):
		report.Errorf(s.PosOf("template"), "set either account or template")
	case i < 0:
		report.Errorf(s.PosOf("template"), "there is no account template %q", name)
	case templates[i].Example.JetStream == nil:
		report.Errorf(s.PosOf("template"), "account template %q does not enable JetStream", name)
	}
}

// accountProblem says why an account cannot have streams, or returns "".
func (p *plan) accountProblem(name string) string {
	o := p.options
	isSystem := func(name string) bool { return name == cmp.Or(o.System.Account, config.SystemAccount) }
	isOrdinary := func(a *config.Account) bool { return !isSystem(a.Name) && a.Name != config.SystemAccount }
	account := o.Account(name)
	if t := o.AccountTemplate(name); account == nil && t != nil {
		if _, err := t.Account(name); err != nil {
			return "is invalid: " + err.Error()
		}
		account = &t.Example
	}
	switch {
	case isSystem(name):
		return "is the system account, which has no streams"
	case len(o.Operator.JWTs) > 0 || len(o.Operator.TrustedKeys) > 0:
		if !nkeys.IsValidAccountID(name) {
			return "does not exist in operator mode: set account to the public key of an account"
		}
	case account != nil && account.JetStream != nil:
	case name == config.DefaultAccount:
		if slices.ContainsFunc(o.Accounts, isOrdinary) {
			return "has no JetStream if there are other accounts: set account or template"
		}
	case account != nil:
		return "does not enable JetStream"
	case name == "" || !slices.ContainsFunc(o.Auth, mayDefineAccounts):
		return "is not configured"
	}
	return ""
}

// mayDefineAccounts is false for the built-in drivers that only assign accounts.
func mayDefineAccounts(a *config.Authenticator) bool {
	assigning := []string{"userpass", "token", "nkey", "tlsmap", "callout", "oidc", "ldap", "http", "sql"}
	return !slices.Contains(assigning, a.Driver)
}

// checkStore refuses a store that the configuration lacks.
func (p *plan) checkStore(d *declaration, report *option.Report) {
	s := d.settings
	name, named := d.metadata[api.StoreKey]
	other, inMetadata := s.StringMap("metadata")[api.StoreKey]
	pos := s.PosOf("store")
	if inMetadata {
		pos = s.PosOf("metadata")
	}
	switch {
	case inMetadata && other != name:
		report.Errorf(pos, "set either store or the metadata %s, or give both the same value", api.StoreKey)
	case named && !slices.Contains(storeNames(p.options), name):
		report.Errorf(pos, "there is no store %q, only %s", name, strings.Join(storeNames(p.options), ", "))
	}
}

// checkSharedStores refuses replicas in a store that the servers of a cluster share.
func (p *plan) checkSharedStores(plugins *host.Plugins) error {
	report := new(option.Report)
	for _, d := range p.streams {
		name := d.metadata[api.StoreKey]
		if d.config.Replicas > 1 && p.isClustered() && isShared(p.options, name, plugins) {
			report.Errorf(d.settings.PosOf("num_replicas"), "stream %q has %d replicas, but store %q is shared by the "+
				"cluster, and holds a single copy: set num_replicas to 1, or name a local store",
				d.stream, d.config.Replicas, name)
		}
	}
	return report.Err()
}

// isShared reports whether a store has a compiled-in driver whose data other servers can open too.
func isShared(o *config.Options, store string, plugins *host.Plugins) bool {
	name := fieldOf(fieldOf(o.Storage, store), "driver")
	if name == nil || name.Text == "" {
		return false
	}
	driver, _ := plugins.Storage(&config.Place{Driver: name.Text}, store, new(option.Report))
	return driver != nil && driver.Describe().Capabilities&(storage.Persistent|storage.Local) == storage.Persistent
}

// fieldOf returns the value of a key in a block, either of which may be nil.
func fieldOf(block *option.Value, key string) *option.Value {
	if block == nil {
		return nil
	}
	if i := slices.IndexFunc(block.Fields, func(f option.Field) bool { return f.Key == key }); i >= 0 {
		return block.Fields[i].Value
	}
	return nil
}

// storeNames returns the stores of the storage block, and the built-in ones that it does not replace.
func storeNames(o *config.Options) (names []string) {
	roles := make(map[string]string)
	if o.Storage != nil {
		for _, f := range o.Storage.Fields {
			if f.Value.Kind == option.Map {
				names = append(names, f.Key)
			} else {
				roles[strings.ToLower(f.Key)] = f.Value.Text
			}
		}
	}
	if len(names) == 0 || roles["default"] == "default" {
		names = append(names, "default")
	}
	if roles["memory"] == "" {
		names = append(names, "memory")
	}
	return names
}

// checkOverlaps refuses streams of one account that would capture the same subject.
func checkOverlaps(streams []*declaration, report *option.Report) {
	var taken subject.Tree[*declaration]
	for _, d := range streams {
		for _, pattern := range d.config.Subjects {
			taken.Intersecting(pattern, func(other *declaration) bool {
				report.Errorf(d.settings.PosOf("name"), "subject %q of stream %q overlaps with stream %q at %v",
					pattern, d.stream, other.stream, other.settings.PosOf("name"))
				return false
			})
		}
		for _, pattern := range d.config.Subjects {
			taken.Set(pattern, d)
		}
	}
}

// unmetNeeds returns the declarations that this single server cannot serve.
func (p *plan) unmetNeeds() (needs []option.Complaint) {
	if p.isClustered() || len(p.streams) == 0 {
		return nil
	}
	if js := p.options.JetStream; js == nil || !js.Enabled {
		return []option.Complaint{{Pos: p.streams[0].settings.Pos(), Text: "declared streams need JetStream"}}
	}
	for _, d := range p.streams {
		if d.config.Replicas > 1 {
			text := fmt.Sprintf("stream %q has %d replicas, which need a cluster", d.stream, d.config.Replicas)
			needs = append(needs, option.Complaint{Pos: d.settings.PosOf("num_replicas"), Text: text})
		}
	}
	return needs
}
