package wiring

import (
	"github.com/trellismq/trellis/internal/base/admin"
	"github.com/trellismq/trellis/internal/base/buildinfo"
	"github.com/trellismq/trellis/plugins/monitor"
)

// The administrative requests whose responses are types of public packages.
var (
	// Transformz returns the document of /transformz.
	Transformz = admin.Define[monitor.TransformzOptions, *monitor.Transformz](admin.Transformz)
	// Streamz returns the document of /streamz.
	Streamz = admin.Define[monitor.ConsumerzOptions, any](admin.Streamz)
	// Consumerz returns the document of /consumerz.
	Consumerz = admin.Define[monitor.ConsumerzOptions, any](admin.Consumerz)
	// Transferz returns the document of /transferz.
	Transferz = admin.Define[monitor.ConsumerzOptions, any](admin.Transferz)
	// Build returns the server's version of Trellis.
	Build = admin.Define[struct{}, buildinfo.Build](admin.Build)
	// Reload reloads the configuration.
	Reload = admin.Define[struct{}, ReloadReport](admin.ConfigReload)
	// Storez returns the stores of /storez.
	Storez = admin.Define[struct{}, StoreList](admin.Storez)
)

// ReloadReport is the response to [Reload].
type ReloadReport struct {
	File   string `json:"file,omitempty"`
	Digest string `json:"digest"`
	// Changes has a line for each option that differs, without secrets.
	Changes []string `json:"changes,omitempty"`
	// Notes say what the reload means for stored data.
	Notes []string `json:"notes,omitempty"`
	// Failures name what the configuration asks for and the server has refused, although the rest applies.
	Failures []string `json:"failures,omitempty"`
}

// StoreList is the response to [Storez].
type StoreList struct {
	Stores []monitor.Store `json:"stores"`
}
