package host

import (
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/artefact"
	"github.com/trellismq/trellis/sdk/option"
)

// grantChecker is a runtime that can tell from an artefact alone that it lacks grants.
type grantChecker interface {
	CheckGrants(a *artefact.Artefact) error
}

func checkGrants(runtime Runtime, a *artefact.Artefact) error {
	if checker, ok := runtime.(grantChecker); ok {
		return checker.CheckGrants(a)
	}
	return nil
}

// CheckGrants returns an error if the content needs grants that the place does not give it. It does not load it.
func (m InMemory) CheckGrants(at *config.Place) error {
	key, location := at.Artefact()
	runtime := m.Plugins.registry.runtimes[key]
	if runtime == nil || m.Content == "" {
		return nil
	}
	var report option.Report
	settings := runtime.Options().Read(option.NewNode(key, at.Pos, at.Beside, &report))
	if err := report.Err(); err != nil {
		return err
	}
	return checkGrants(runtime, &artefact.Artefact{Location: location, Content: m.Content, Settings: settings})
}
