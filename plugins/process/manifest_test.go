package process

import (
	"testing"

	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/proto"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
)

func TestUpgradeIsRefusedOnlyIfItChangesHowTheDriverIsCalled(t *testing.T) {
	t.Parallel()
	loaded := func() artefact.Manifest {
		return artefact.Manifest{
			Auth:      &auth.Description{Name: "a", Reads: []auth.AttemptField{auth.ReadsUser}},
			Transform: &transform.Description{Name: "t", Reads: transform.Subject},
			Storage: &storage.Description{
				Name: "s", Capabilities: storage.Persistent, Limits: storage.Limits{Record: 100},
			},
		}
	}
	type manifest = *artefact.Manifest
	for name, test := range map[string]struct {
		upgrade func(manifest)
		refused string // the contract
	}{
		"version":              {func(m manifest) { m.Version = "2" }, ""},
		"summary":              {func(m manifest) { m.Transform.Summary = "new" }, ""},
		"options":              {func(m manifest) { m.Auth.Options = option.NewTable(option.Text("new")) }, ""},
		"reads payloads":       {func(m manifest) { m.Transform.Reads |= transform.Payload }, proto.Transform},
		"has effects":          {func(m manifest) { m.Transform.Effects = true }, proto.Transform},
		"reads passwords":      {func(m manifest) { m.Auth.Reads[0] = auth.ReadsPassword }, proto.Auth},
		"has no authenticator": {func(m manifest) { m.Auth = nil }, proto.Auth},
		"higher limit":         {func(m manifest) { m.Storage.Limits.Record = 200 }, ""},
		"no limit":             {func(m manifest) { m.Storage.Limits.Record = 0 }, ""},
		"lower limit":          {func(m manifest) { m.Storage.Limits.Record = 50 }, proto.Storage},
		"new limit":            {func(m manifest) { m.Storage.Limits.Key = 50 }, proto.Storage},
		"volatile":             {func(m manifest) { m.Storage.Capabilities = 0 }, proto.Storage},
		"another store":        {func(m manifest) { m.Storage.Name = "other" }, proto.Storage},
	} {
		current := loaded()
		test.upgrade(&current)
		for _, contract := range []string{proto.Auth, proto.Transform, proto.Storage} {
			o := &opening{contract: contract, manifest: loaded()}
			if err := o.checkManifest(current); (err != nil) != (contract == test.refused) {
				t.Errorf("%s, as %s: %v", name, contract, err)
			}
		}
	}
}
