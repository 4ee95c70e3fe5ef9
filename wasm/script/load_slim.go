//go:build slim

package script

import (
	"github.com/trellismq/trellis/internal/plugin/script/bundle"
	"github.com/trellismq/trellis/sdk/artefact"
)

func load(*artefact.Artefact) (*artefact.Plugin, error) { return nil, bundle.ErrOmitted }
