package wiring

import (
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/observe"
	"github.com/trellismq/trellis/plugins/monitor"
	"github.com/trellismq/trellis/plugins/transforms"
)

// The administrative requests whose responses are types of public packages.
var (
	// Transformz returns the document of /transformz.
	Transformz = admin.Define[monitor.TransformzOptions, *monitor.Transformz](admin.Transformz)
	// Quarantine returns the last messages on which a transform has failed.
	Quarantine = admin.Define[observe.Named, []transforms.Quarantined](admin.PluginQuarantine)
	// Storez returns the stores of /storez.
	Storez = admin.Define[struct{}, StoreList](admin.Storez)
)

// StoreList is the response to [Storez].
type StoreList struct {
	Stores []monitor.Store `json:"stores"`
}
