package host

import (
	"cmp"
	"context"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/option"
	"github.com/trellismq/trellis/sdk/transform"
)

// InMemory finds transform drivers like [Plugins], but loads an artefact from the given content instead of its file.
type InMemory struct {
	Plugins *Plugins
	Content string
	// Context is passed to the runtime that loads the artefact. It may be nil.
	Context context.Context
}

// Transform is like [Plugins.Transform].
func (m InMemory) Transform(
	at *config.Place, name string, report *option.Report,
) (driver transform.Driver, origin string) {
	if at.Driver != "" {
		return m.Plugins.Transform(at, name, report)
	}
	if m.Content == "" {
		report.Errorf(at.Pos, "the module is empty")
		return nil, ""
	}
	ctx := cmp.Or(m.Context, context.Background())
	return transformOf(m.Plugins.findIn(ctx, m.Content, transformContract, name, at, report), at, report)
}

// ForgetTransform releases the plugin of a transform that is no longer used. It is listed until it has closed.
func (p *Plugins) ForgetTransform(name string) {
	p.mu.Lock()
	delete(p.loaded, transformContract+"/"+name)
	p.mu.Unlock()
	p.InUse() // drops the plugins that have closed
}

// RuntimeOptions returns the table of the runtime with the given configuration key, or nil if the program lacks it.
func (p *Plugins) RuntimeOptions(key string) *option.Table {
	if runtime := p.registry.runtimes[key]; runtime != nil {
		return runtime.Options()
	}
	return nil
}
