package gateway

import (
	"context"
	"sync"
	"time"
)

const (
	// activateInterval is how often an account that could not be activated is tried again.
	activateInterval = 2 * time.Second
	loadTimeout      = 10 * time.Second
	// maxLoads bounds the accounts that are fetched at a time.
	maxLoads = 16
)

// activateAccounts activates the accounts that other servers of this cluster have interest in. Other clusters may
// reach that interest only through this server, even if the account has no client here.
func (m *Manager) activateAccounts() {
	routes := m.config.Router.Host()
	for m.ctx.Err() == nil {
		var loads sync.WaitGroup
		slots := make(chan struct{}, maxLoads)
		for name := range routes.InactiveAccounts() {
			slots <- struct{}{}
			loads.Go(func() {
				m.activate(name)
				<-slots
			})
		}
		loads.Wait()
		elapsed, release := m.clock.After(activateInterval)
		select {
		case <-routes.InactiveAccountAdded():
		case <-elapsed:
		case <-m.ctx.Done():
		}
		release()
	}
}

func (m *Manager) activate(name string) {
	var err error
	if d := m.config.Dispatcher; !d.HasAccount(name) && m.config.LoadAccount != nil {
		ctx, cancel := context.WithTimeout(m.ctx, loadTimeout)
		defer cancel()
		err = m.config.LoadAccount(ctx, name)
	}
	if err == nil {
		_, err = m.config.Dispatcher.Account(name)
	}
	if err != nil {
		m.log.Debugf("Cannot announce the interest of account %q to gateways: %v", name, err)
	}
}
