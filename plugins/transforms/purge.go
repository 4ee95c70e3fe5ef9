package transforms

import (
	"encoding/json"
	"sync"

	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/plugins/jetstream/api"
)

// accountEraser is a transformer that keeps data of each account, which the next tenant of that name must not get.
type accountEraser interface{ EraseAccount(account string) }

// purgeWatcher learns of the purges of accounts, on whichever server they are requested.
type purgeWatcher struct {
	mu      sync.Mutex
	service *broker.Service // nil until a transformer needs it; the broker closes it
}

// watchPurges subscribes to the purges of accounts, unless it has.
func (t *Transforms) watchPurges() {
	w, b := &t.purges, t.broker()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.service != nil || b == nil || b.SystemAccount() == "" {
		return
	}
	service, err := b.NewService(broker.ServiceOptions{Name: "transform purges", Handle: t.handlePurge})
	if err == nil {
		w.service = service
		err = service.Subscribe(b.SystemAccount(), api.PurgedSubject, "")
	}
	if err != nil {
		t.log.Error("Transforms will keep the state of purged accounts", "error", err)
	}
}

func (t *Transforms) handlePurge(m *broker.Message) {
	var account string
	if json.Unmarshal(m.Body(), &account) != nil || account == "" {
		return
	}
	for _, g := range t.opened.of("") { // the purge removes those of the tenant
		g.eraseAccount(account)
	}
}

func (g *generation) eraseAccount(account string) {
	held := g.TryHold()
	if !held { // it is being closed
		return
	}
	defer g.Release()
	if eraser, keepsData := g.transformer.(accountEraser); keepsData {
		eraser.EraseAccount(account)
	}
}
