package wasm

// KillHook returns the conformance suite's hook that discards the instances of all stores, each between two calls.
func (d *storageDriver) KillHook() func() {
	return func() {
		for opened := range d.stores.Range {
			opened.(*applier).kill()
		}
	}
}

func (a *applier) kill() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.instance != nil {
		a.end()
	}
}
