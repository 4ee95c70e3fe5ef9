package node

import (
	"slices"
	"time"

	"github.com/trellismq/trellis/internal/base/wait"
)

const (
	// pluginRetryInterval is how often the server tries to load a plugin that is unavailable.
	pluginRetryInterval = 10 * time.Second
	// upgradeCheckInterval is how soon it notices that a plugin has come back with another manifest.
	upgradeCheckInterval = time.Second
)

// retryOptional loads unavailable optional plugins periodically until shutdown.
func (p pluginControl) retryOptional() {
	for wait.SleepOn(p.ctx, p.clock, pluginRetryInterval) {
		var retries wait.Group
		for _, name := range slices.Compact(p.plugins.Absent()) {
			retries.Go(func() {
				if p.plugins.Answers(p.ctx, name) {
					_ = p.reloadPlugin(name) // the plugin host logs the cause and shows it at /pluginz
				}
			})
		}
		retries.Wait()
	}
}

// followUpgrades loads plugins again that have come back with another manifest, until shutdown.
func (p pluginControl) followUpgrades() {
	for pause := upgradeCheckInterval; wait.SleepOn(p.ctx, p.clock, pause); {
		pause = upgradeCheckInterval
		for _, name := range p.plugins.Upgraded() {
			if !p.plugins.Answers(p.ctx, name) {
				continue
			}
			p.upgradeErrors.Delete(name)
			if _, err := p.reloadAndLog(name); err != nil {
				p.upgradeErrors.Store(name, p.current.Load().files.Err(err))
				pause = pluginRetryInterval
			}
		}
	}
}
