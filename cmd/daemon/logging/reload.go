package logging

import (
	"context"

	"github.com/trellismq/trellis/core/config"
)

// Prepare implements config.Owner. It opens the new destination if that has changed. No line is lost: lines before the
// commit go to the old destination, and later ones to the new one.
func (l *Log) Prepare(_ context.Context, old, next *config.Options) (config.Change, error) {
	at := targetOf(&next.Logging)
	c := &change{
		log:       l,
		verbose:   verbosityOf(&next.Logging),
		formatter: formatterOf(&next.Logging, l.process, at.coloured(l.process)),
	}
	if at == targetOf(&old.Logging) {
		return c, nil
	}
	var err error
	c.to, err = at.open(l.process)
	if err != nil {
		return nil, err
	}
	return c, nil
}

// change is a prepared change of the logging options.
type change struct {
	log       *Log
	verbose   *verbosity
	formatter formatter
	to        destination // nil if unchanged
}

// Commit implements config.Change.
func (c *change) Commit() {
	c.log.verbose.Store(c.verbose)
	w := c.log.writer
	c.log.queue.do(func() {
		w.formatter = c.formatter
		if c.to != nil {
			w.switchTo(c.to)
		}
	})
}

// Abort implements config.Change.
func (c *change) Abort() {
	if c.to != nil {
		_ = c.to.close() // nothing was written to it
	}
}
