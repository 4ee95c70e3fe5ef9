package host

import (
	"sync"
	"time"

	"github.com/trellismq/trellis/internal/hostservice"
	"github.com/trellismq/trellis/sdk/auth"
)

// provisionalPause is the time after which a provisional login is checked again.
const provisionalPause = 2 * time.Second

// provisionalLogins are those of local users that were accepted although an earlier link failed. That link may yet
// reject them, so each is checked again, and comes back here if the link still fails. It is safe for concurrent use.
type provisionalLogins struct {
	recheck func(selects func(*auth.Identity) bool)

	mu  sync.Mutex                  // guards due
	due map[*hostservice.Reads]bool // by the record that each login has of its own; nil while no timer runs
}

func (p *provisionalLogins) add(login *hostservice.Reads) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.due == nil {
		p.due = make(map[*hostservice.Reads]bool)
		time.AfterFunc(provisionalPause, p.recheckDue)
	}
	p.due[login] = true
}

func (p *provisionalLogins) recheckDue() {
	p.mu.Lock()
	due := p.due
	p.due = nil
	p.mu.Unlock()
	p.recheck(func(id *auth.Identity) bool { return due[readsOf(id)] })
}
