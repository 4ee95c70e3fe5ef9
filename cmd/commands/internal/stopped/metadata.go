package stopped

import (
	"errors"
	"path/filepath"
	"slices"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/internal/base/storedir"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/storage"
)

// MetadataDir returns the directory of the store that holds the cluster's metadata alone. It need not exist.
func MetadataDir(o *config.Options) string { return filepath.Join(store.Directory(o), storedir.Meta) }

// PlanMetadata describes that store, without its key.
func PlanMetadata(o *config.Options, drivers host.Drivers) (*store.Planned, error) {
	isFile := func(d storage.Driver) bool { return d.Describe().Name == "file" }
	i := slices.IndexFunc(drivers.Storage, isFile)
	if i < 0 {
		return nil, errors.New("this program has no file driver")
	}
	block := &option.Value{Kind: option.Map}
	for key, text := range storedir.MetaSettings(MetadataDir(o)) {
		value := &option.Value{Kind: option.String, Text: text}
		block.Fields = append(block.Fields, option.Field{Key: key, Value: value})
	}
	p := &store.Planned{Name: storedir.Meta, Driver: drivers.Storage[i], Budget: store.DefaultBudget}
	p.Settings = p.Driver.Describe().Options.Read(option.NewNode(p.Name, option.Position{}, block, new(option.Report)))
	return p, nil
}
