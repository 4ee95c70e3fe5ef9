package stan

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/streaming/monitoring"
	"github.com/trellismq/trellis/plugins/streams/engine"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/storage"
)

// ConfiguredSource returns where the configuration would have nats-streaming-server keep its data, or nil.
func ConfiguredSource(c *config.Streaming) (Source, error) {
	switch {
	case c.Store == monitoring.StoreFile:
		return Dir(c.Dir), nil
	case c.Store == monitoring.StoreSQL && c.SQL.Driver != "sqlite": // which that program does not support
		return Database(c.SQL.Driver, c.SQL.Source)
	}
	return nil, nil
}

// ConfiguredOptions returns how the configuration says to read an old store. The caller sets Log.
func ConfiguredOptions(c *config.Streaming) Options {
	return Options{
		Key: c.Key(), SkipCRC: !c.File.CRC, CRCPolynomial: uint32(c.File.CRCPolynomial),
		TruncateBadEOF: c.File.TruncateBadEOF,
	}
}

// ConfiguredTarget returns the target of an import into the store with the streaming role.
func ConfiguredTarget(c *config.Streaming, plan *store.Plan, e *engine.Engine) Target {
	return Target{
		Engine: e, ClusterID: c.ClusterID, Clustered: c.Clustered,
		Store: plan.Of(store.Streaming), StoreType: StoreType(plan),
	}
}

// StoreType classifies the store with the streaming role. Any other persistent driver counts as a file store.
func StoreType(plan *store.Plan) string {
	chosen := plan.Standby
	for i := range plan.Stores {
		if plan.Stores[i].Name == plan.Of(store.Streaming) {
			chosen = &plan.Stores[i]
		}
	}
	switch d := chosen.Driver.Describe(); {
	case d.Capabilities&storage.Persistent == 0:
		return monitoring.StoreMemory
	case d.Name == "postgres" || d.Name == "mysql" || d.Name == "sqlite":
		return monitoring.StoreSQL
	}
	return monitoring.StoreFile
}
