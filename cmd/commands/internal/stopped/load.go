package stopped

import (
	"fmt"
	"os"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/store"
)

// Load reads a configuration, and plans its stores. storeDir, if not empty, replaces its store directory.
func Load(file, storeDir string, drivers host.Drivers) (*config.Options, *store.Plan, error) {
	registry, err := host.NewRegistry(drivers)
	if err != nil {
		return nil, nil, err
	}
	o, report, err := config.Load(file, os.LookupEnv)
	if err == nil {
		err = report.Err()
	}
	if err == nil && o.Streaming != nil {
		err = o.Validate()
	}
	if err != nil {
		return nil, nil, err
	}
	if storeDir != "" {
		o.StoreDir = storeDir
		if o.JetStream != nil {
			o.JetStream.StoreDir = ""
		}
	}
	plan, err := store.NewPlan(o, host.NewPlugins(registry, nil, ""))
	if err != nil {
		return nil, nil, err
	}
	if len(plan.Stores) == 0 && plan.Standby != nil {
		return nil, nil, fmt.Errorf("the only store of %s belongs to a fault tolerance group: "+
			"stop all of its servers, and remove ft_group for this command", file)
	}
	if len(plan.Stores) == 0 {
		return nil, nil, fmt.Errorf("%s configures no storage", file)
	}
	return o, plan, nil
}
