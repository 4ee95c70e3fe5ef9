package process

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/plugin"
	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/sdk/transform"
	"github.com/trellismq/trellis/test/kit/poll"
)

// bare is a driver without options whose Open returns only zero values.
type bare[Description, Opened any] struct{ description Description }

func (b bare[D, O]) Describe() D { return b.description }

func (bare[D, O]) Open(context.Context, *option.Settings, host.Host) (opened O, _ error) {
	return opened, nil
}

type bareStorage struct{}

func (bareStorage) Describe() storage.Description { return storage.Description{Name: "bare"} }

func (bareStorage) Open(context.Context, *option.Settings, host.Host) (storage.Store, storage.Opening, error) {
	return nil, storage.Opening{}, nil
}

func serveBare() {
	plugin.Serve(plugin.Drivers{
		Auth: bare[auth.Description, auth.Authenticator]{auth.Description{Name: "bare"}},
		Transform: bare[transform.Description, transform.Transformer]{
			transform.Description{Name: "bare", Hooks: transform.OnPublish},
		},
		Storage: bareStorage{},
	})
}

func TestADriverNeedsNoOptionsButMustOpenSomething(t *testing.T) {
	t.Parallel()
	p, _, err := load(t, "is bare", "")
	if err != nil {
		t.Fatal(err)
	}
	settings, err := conformance.Settings(t, nil, "{}")
	if err != nil {
		t.Fatal(err)
	}
	h, refusals := new(conformance.Host), map[string]error{}
	_, refusals["an Authenticator"] = p.Auth.Open(t.Context(), settings, h)
	_, refusals["a Transformer"] = p.Transform.Open(t.Context(), settings, h)
	_, _, refusals["a Store"] = p.Storage.Open(t.Context(), settings, h)
	for missing, err := range refusals {
		if !strings.Contains(fmt.Sprint(err), "Open returned neither "+missing) {
			t.Errorf("without %s: %v", missing, err)
		}
	}
}

func TestWhatIsPrintedBeforeAnExitIsLogged(t *testing.T) {
	t.Parallel()
	a, _, seen := opened(t, "good", "")
	if _, err := asked(t, a, "prints and dies", patienceOfTests); err == nil {
		t.Error("the call has succeeded")
	}
	poll.Until(t, func() error {
		for _, want := range []string{"line on stdout", "rest on stdout", "line on stderr", "rest on stderr"} {
			if logged := seen.log.Logged(); !strings.Contains(logged, `msg="`+want+`"`) {
				return fmt.Errorf("no %q in:\n%s", want, logged)
			}
		}
		_, err := asked(t, a, "ann", patienceOfTests) // so that Close finds a live process
		return err
	})
}
