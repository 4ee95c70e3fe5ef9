//go:build slim

package script

import (
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/wasm/script/bundle"
)

func load(*artefact.Artefact) (*artefact.Plugin, error) { return nil, bundle.ErrOmitted }
