package declare

import (
	"encoding/json"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// watchPurges subscribes to the purges of accounts, unless it has. A purged tenant stays loaded for a while, and idle
// tenants get no requests, so nothing else would tell that her streams are gone.
func (s *service) watchPurges() error {
	b := s.host.Broker()
	if s.purges != nil || b.SystemAccount() == "" {
		return nil
	}
	watcher, err := b.NewService(broker.ServiceOptions{
		Name: "declare purges",
		Handle: func(m *broker.Message) {
			var name string
			if json.Unmarshal(m.Body(), &name) == nil {
				s.vacate(name)
			}
		},
	})
	if err != nil {
		return err
	}
	if err := watcher.Subscribe(b.SystemAccount(), api.PurgedSubject, ""); err != nil {
		watcher.Close()
		return err
	}
	s.purges = watcher
	return nil
}

// vacate forgets the objects of a tenant, so that her next login creates them.
func (s *service) vacate(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.accounts[name]
	if a == nil || !a.isTenant {
		return
	}
	a.byName = nil // a round in progress keeps the old units
	a.declare(s.plan.Load().of(name), true)
	for _, u := range a.units {
		u.due = false
		for i := range u.objects {
			u.objects[i].state = vacant
		}
	}
}
