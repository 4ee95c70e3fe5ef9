package node

import (
	"github.com/trellismq/trellis/core/account"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/accounts"
	"github.com/trellismq/trellis/sdk/auth"
)

// accountTemplates returns the templates of a configuration in the keeper's form.
func accountTemplates(o *config.Options) (templates []accounts.Template) {
	share := implicitParts(o)
	for _, t := range o.AccountTemplates {
		streams := streamLimits(t.Example.JetStream)
		define := func(name string) (account.Definition, error) {
			a, err := t.Account(name)
			if err != nil {
				return account.Definition{}, err
			}
			d, err := accountDefinition(o, a)
			d.Streams = streams
			share(&d)
			return d, err
		}
		templates = append(templates,
			accounts.Template{Name: t.Name, Match: t.Match, MaxAccounts: t.MaxAccounts, Define: define})
	}
	return templates
}

func streamLimits(l *config.AccountJetStream) []auth.StreamLimits {
	if l == nil {
		return nil
	}
	return []auth.StreamLimits{{
		MaxMemory: l.MaxMemory, MaxStorage: l.MaxStore, MaxStreams: l.MaxStreams, MaxConsumers: l.MaxConsumers,
		MaxAckPending: l.MaxAckPending, BytesRequired: l.MaxBytesRequired,
		MaxStreamMemory: l.MemoryMaxStreamBytes, MaxStreamStorage: l.DiskMaxStreamBytes,
	}}
}
