package store

import (
	"cmp"
	"context"
	"errors"
	"slices"
)

// open opens a store and lists its logs. If it is damaged or lacks streams, a server of a cluster goes on without them
// where that is safe: replicas are then copied from other servers, and only copies wait.
func (c *change) open(ctx context.Context, planned *Planned) (*Store, []labeledLog, error) {
	s, catalogue := c.stores, cmp.Or(c.catalogue, c.stores.catalogue)
	if !c.plan.clustered {
		return planned.openListed(ctx, s.clock, s.log, catalogue, false)
	}
	p := new(*planned)
	p.rebuild = newRebuildOptions(ctx, p, s.drivers)
	if err := p.installSuccessor(); err != nil {
		return nil, nil, err
	}
	opened, logs, err := p.openListed(ctx, s.clock, s.log, catalogue, false)
	missing, lacksLogs := errors.AsType[*MissingError](err)
	starting := c.catalogue != nil // a refused reload stops nothing
	switch {
	case p.unopenable(err):
		if err := removeDatabase(p.successorPath()); err != nil { // an unfinished one must not be installed later
			return nil, nil, err
		}
		err = c.setAsideStreams(p, catalogue, err)
	case lacksLogs && starting && c.canStartWithout(p, catalogue, missing):
		err = c.startWithout(ctx, p, catalogue, missing)
	default:
		return opened, logs, err
	}
	if err != nil {
		return nil, nil, err
	}
	return p.openListed(ctx, s.clock, s.log, catalogue, false)
}

// canStartWithout reports whether a store may be used although it lacks logs. It may if it is empty, or is one that
// this server has used before. Any other must have some of the streams, and hide no only copy.
func (c *change) canStartWithout(p *Planned, catalogue *Catalogue, missing *MissingError) bool {
	if !catalogue.intact() || p.path() == "" {
		return false
	}
	onlyCopies := catalogue.unreplicated(missing.Logs)
	// While streams are set aside, the files may be those of an interrupted put-back, which a restore must complete.
	remounted := missing.known && !missing.setAside
	if len(missing.held) == 0 || remounted {
		return len(onlyCopies) == 0 || !c.plan.streaming
	}
	isKnown := func(l labeledLog) bool {
		store, _ := catalogue.Where(l.id)
		note, _ := catalogue.Where(withLogNumber(l.id, setAsideLogNumber))
		return store == p.Name || note == setAsideStore+p.Name
	}
	return len(onlyCopies) == 0 && slices.ContainsFunc(missing.held, isKnown)
}

// startWithout treats the streams that a store lacks as set aside.
func (c *change) startWithout(ctx context.Context, p *Planned, catalogue *Catalogue, missing *MissingError) error {
	s := c.stores
	opened, err := p.open(ctx, s.clock, s.log, nil)
	if err != nil {
		return errors.Join(missing, err)
	}
	err = opened.EndIncarnation(ctx)
	_, closeErr := opened.Close(ctx)
	if err != nil || closeErr != nil {
		return errors.Join(missing, err, closeErr)
	}
	if c.plan.namesReplicated && c.plan.Of(Replicated) == p.Name { // the folder keeps it from founding a new cluster
		if _, err := p.newSetAsideFolder(s.clock); err != nil {
			return errors.Join(missing, err)
		}
	}
	logs := missing.Logs
	if len(missing.held) == 0 {
		logs = catalogue.In(p.Name)
	}
	if err := catalogue.noteSetAside(p.Name, logs); err != nil {
		return errors.Join(missing, err)
	}
	s.log.Error("The store lacks streams. Replicas are copied from the other servers, and other streams stay offline. "+
		"If its volume is not mounted or its settings are wrong, correct that and restart the server",
		"store", p.Name, "location", missing.location, "logs", len(missing.Logs), "example", missing.example)
	return nil
}
