package host

import (
	"context"
	"testing"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
)

// givenUp is a runtime whose plugins have failed too often, until they are started again.
type givenUp struct {
	Runtime
	restarts int
}

func (*givenUp) Name() string           { return "process" }
func (*givenUp) Options() *option.Table { return option.NewTable() }

func (r *givenUp) Load(context.Context, *artefact.Artefact) (*artefact.Plugin, error) {
	status := artefact.Status{State: artefact.Stopped}
	return &artefact.Plugin{
		Status: func() artefact.Status { return status },
		Restart: func(context.Context) error {
			r.restarts++
			status.State = artefact.Running
			return nil
		},
	}, nil
}

func TestReloadStartsWhatWasGivenUp(t *testing.T) {
	runtime := new(givenUp)
	registry, err := NewRegistry(Drivers{Runtimes: []Runtime{runtime}})
	if err != nil {
		t.Fatal(err)
	}
	plugins := NewPlugins(registry, nil, "")
	for range 3 {
		plugins.find(authContract, "a", &config.Place{Process: "a", Required: true}, new(option.Report))
	}
	if runtime.restarts != 1 {
		t.Errorf("%d restarts", runtime.restarts)
	}
}
