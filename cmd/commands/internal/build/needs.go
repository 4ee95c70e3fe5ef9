package build

import (
	"context"
	"errors"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/auth"
	sdk "github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/server/standard"
)

// needs adds what a configuration needs to a selection, and collects the names that it cannot provide.
type needs struct {
	selection *selection
	report    option.Report
}

// addConfiguration chooses the parts that o needs. The outside packages must have been added, since any name that is
// not built in may be theirs.
func (s *selection) addConfiguration(o *config.Options) error {
	n := needs{selection: s}
	for _, feature := range o.Features() {
		if name := node.ModuleOf(feature.Name); name != "" {
			s.add(name)
		}
	}
	n.moduleBlocks(o)
	for _, entry := range o.Auth {
		n.place(authKind, &entry.Place)
	}
	for _, t := range o.Transforms {
		n.place(transformKind, &t.Place)
	}
	n.stores(o)
	if err := n.report.Err(); err != nil {
		return err
	}
	return n.impliedAuthenticators(*o)
}

// driver chooses the named driver of a kind.
func (n *needs) driver(k kind, name string, pos option.Position) {
	switch p, _ := partNamed(name); {
	case p.kind == k:
		n.selection.add(name)
	case name != "" && len(n.selection.outside) == 0:
		n.report.Errorf(pos, "the %s %q is not built in, only: %s. Add its package with --with IMPORT",
			k, name, strings.Join(namesOf(partsOf(parts, k)), ", "))
	}
}

// place chooses a compiled-in driver, or the runtime of a plugin.
func (n *needs) place(k kind, at *config.Place) {
	if runtime, _ := at.Artefact(); runtime != "" {
		n.selection.add(runtime)
		return
	}
	n.driver(k, at.Driver, at.Pos)
}

func (n *needs) moduleBlocks(o *config.Options) {
	if o.Modules == nil {
		return
	}
	for _, field := range o.Modules.Fields {
		switch p, _ := partNamed(strings.ToLower(field.Key)); {
		case field.Referenced && field.Value.Kind != option.Map: // a variable
		case p.kind == moduleKind:
			n.selection.add(p.name)
		case len(n.selection.outside) == 0:
			n.report.Errorf(field.Pos, "module %q is not built in: add its package with --with IMPORT[@VERSION][=DIR]",
				field.Key)
		}
	}
}

func (n *needs) stores(o *config.Options) {
	if s := o.Streaming; s != nil && s.Store == "SQL" {
		n.driver(storageKind, s.SQL.Driver, o.Pos("streaming"))
	}
	if o.Storage == nil {
		return
	}
	for _, block := range blocksIn(option.NewNode("storage", o.Pos("storage"), o.Storage, new(option.Report))) {
		at := placeOf(block)
		n.place(storageKind, at)
		if at.Driver != tieredDriver {
			continue
		}
		for _, inner := range blocksIn(block) {
			switch strings.ToLower(inner.Key) {
			case "local":
				n.place(storageKind, placeOf(inner))
			case "objects":
				n.place(objectKind, placeOf(inner))
			}
		}
	}
}

// blocksIn returns the fields of a block that are blocks themselves.
func blocksIn(block *option.Node) (blocks []*option.Node) {
	for _, field := range block.Fields() {
		if field.Kind() == option.Map {
			blocks = append(blocks, field)
		}
	}
	return blocks
}

// placeOf returns the driver or plugin that a store's block names. Mistakes in the block are left to the final check.
func placeOf(block *option.Node) *config.Place {
	s := store.HostTable().Read(block)
	return &config.Place{
		Pos: s.PosOf("driver"), Driver: s.String("driver"),
		Process: s.String("process"), WASM: s.String("wasm"), Address: s.String("address"),
	}
}

// impliedAuthenticators chooses the drivers for the users of the standard blocks, and for the user that a start may
// generate. It runs the checks of a start with probes as the only drivers, so the rules for that exist once.
func (n *needs) impliedAuthenticators(o config.Options) error {
	var drivers host.Drivers
	for _, p := range partsOf(parts, authKind) {
		drivers.Auth = append(drivers.Auth, probe{name: p.name, selection: n.selection})
	}
	registry, err := host.NewRegistry(drivers)
	if err != nil {
		return err
	}
	o.Modules = nil // only the new program knows their options
	err = standard.Modules().Resolve(&o, registry)
	if _, lacksDrivers := errors.AsType[*option.InvalidError](err); lacksDrivers {
		return nil
	}
	return err
}

// probe is an authenticator driver that chooses the part of its name when it is given settings.
type probe struct {
	name      string
	selection *selection
}

func (p probe) Describe() auth.Description {
	choose := func(*option.Node, *option.Settings) { p.selection.add(p.name) }
	return auth.Description{Name: p.name, Options: option.NewTable().IgnoreUnknown().Check(choose)}
}

func (probe) Open(context.Context, *option.Settings, sdk.Host) (auth.Authenticator, error) {
	return nil, errors.ErrUnsupported
}
