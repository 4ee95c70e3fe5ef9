package process

import (
	"context"
	"slices"
)

// KillHook returns the conformance suite's hook that kills the processes of all stores, or nil for an external plugin.
func (d *storageDriver) KillHook() func() {
	if _, started := d.endpoint.(*program); !started {
		return nil
	}
	return d.killAll
}

func (p *source) killAll() {
	p.mu.Lock()
	drivers := slices.Clone(p.drivers)
	p.mu.Unlock()
	for _, s := range drivers {
		current, err := s.session(context.Background())
		if err != nil {
			continue // it has no process
		}
		current.kill()
		<-current.over
	}
}
