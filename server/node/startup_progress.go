package node

import (
	"sync"
	"sync/atomic"
	"time"
)

// startReportInterval is the time between two reports that the start goes on.
const startReportInterval = 2 * time.Second

// startProgress tells the service manager about a long start, so that it keeps waiting. Any component may take long:
// stores recover, indexes are rebuilt and old data is imported.
type startProgress struct {
	notify func(status string) // may be nil
	status atomic.Pointer[string]
}

// set describes the current step for the next report.
func (p *startProgress) set(status string) { p.status.Store(&status) }

// report is set for a step that is known to be long. It reports at once.
func (p *startProgress) report(status string) {
	p.set(status)
	if p.notify != nil {
		p.notify(status)
	}
}

// repeat reports the current step periodically, until stop has returned.
func (p *startProgress) repeat() (stop func()) {
	if p.notify == nil {
		return func() {}
	}
	p.set("Starting")
	done := make(chan struct{})
	var reporter sync.WaitGroup
	reporter.Go(func() {
		ticker := time.NewTicker(startReportInterval)
		defer ticker.Stop()
		for {
			select {
			case <-done:
				return
			case <-ticker.C:
				p.notify(*p.status.Load())
			}
		}
	})
	return func() {
		close(done)
		reporter.Wait()
	}
}
