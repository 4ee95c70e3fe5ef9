package stopped

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/textfile"
)

// Load reads a configuration, and plans its stores. storeDir, if not empty, replaces its store directory.
func Load(file, storeDir string, drivers host.Drivers) (o *config.Options, plan *store.Plan, err error) {
	err = AsInvoker(func() error {
		o, plan, err = load(file, storeDir, drivers)
		return err
	})
	return o, plan, err
}

func load(file, storeDir string, drivers host.Drivers) (*config.Options, *store.Plan, error) {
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
	if storeDir != "" && o.JetStream == nil && o.Storage == nil && o.Streaming == nil {
		// Such a server has stores only if it gets -js too.
		if err := enableJetStream(o); err != nil {
			return nil, nil, err
		}
	}
	if o.Storage != nil && isInvokedByRoot() {
		inlineConnectionStrings(o.Storage)
	}
	plan, err := store.NewPlan(o, host.NewPlugins(registry, nil, ""))
	return o, plan, err
}

func enableJetStream(o *config.Options) error {
	flags, err := config.ParseFlags([]string{"-js"})
	if err != nil {
		return err
	}
	return flags.Overrides.Apply(o)
}

// inlineConnectionStrings replaces each dsn_file of a built-in driver with a dsn. The driver would read the file only
// when the command acts as the server's user.
func inlineConnectionStrings(block *option.Value) {
	isDatabase := slices.ContainsFunc(block.Fields, func(f option.Field) bool {
		return f.Key == "driver" && slices.Contains([]string{"postgres", "mysql"}, f.Value.Text)
	})
	hasDSN := slices.ContainsFunc(block.Fields, func(f option.Field) bool { return f.Key == "dsn" })
	for i, f := range block.Fields {
		inlineConnectionStrings(f.Value)
		if !isDatabase || hasDSN || f.Key != "dsn_file" {
			continue
		}
		text, _ := textfile.Read(f.Value.Text) // the driver reports a failure
		if dsn := strings.TrimSpace(string(text)); dsn != "" {
			value := &option.Value{Kind: option.String, Pos: f.Pos, Text: dsn}
			block.Fields[i] = option.Field{Key: "dsn", Pos: f.Pos, Value: value}
		}
	}
}

// CheckHasStores fails if a configuration has no store that a command can open.
func CheckHasStores(file string, plan *store.Plan) error {
	switch {
	case len(plan.Stores) > 0:
		return nil
	case plan.Standby != nil:
		return fmt.Errorf("the only store of %s belongs to a fault tolerance group: "+
			"stop all of its servers, and remove ft_group for this command", file)
	}
	return fmt.Errorf("%s configures no storage", file)
}
