package journal

// lease lets other goroutines than the writer use a file, from when the chain enters it until it is released.
type lease struct {
	file *file
	// lock has one slot, and guards ended. It is a channel because it is held across syncs, which take virtual time in
	// simulations.
	lock  chan struct{}
	ended bool
}

func newLease(f *file) *lease { return &lease{file: f, lock: make(chan struct{}, 1)} }

// use calls do, unless the file was released: no replay reads its groups then.
func (l *lease) use(do func(*file)) {
	l.lock <- struct{}{}
	defer func() { <-l.lock }()
	if !l.ended {
		do(l.file)
	}
}

// end waits for a call of use, and makes later ones do nothing.
func (l *lease) end() { l.use(func(*file) { l.ended = true }) }

// syncTarget is the part of a file that a sync covers.
type syncTarget struct {
	lease  *lease
	length int64
	end    Position // after the last group
}

// target returns what has been written to the current file.
func (r *Ring) target() syncTarget {
	return syncTarget{lease: r.lease, length: r.current.written, end: r.at}
}

// PendingSync makes the groups durable that were written before BeginSync.
type PendingSync struct {
	ring      *Ring
	previous  *PendingSync
	left      []syncTarget // the files that end in a file switch
	current   syncTarget
	elsewhere func() error
	done      chan struct{}
	err       error // valid once done is closed
}

// BeginSync ends the packing of the last group, and returns the sync of all groups so far. It does not access the disk.
// The caller must call Run before the next Begin or Close. elsewhere replaces Ring.Elsewhere, and may be nil.
func (r *Ring) BeginSync(elsewhere func() error) *PendingSync {
	r.lastSync = &PendingSync{
		ring: r, previous: r.lastSync, left: r.left, current: r.target(), elsewhere: elsewhere,
		done: make(chan struct{}),
	}
	r.left = nil
	r.unsynced = false
	return r.lastSync
}

// Run performs the sync. It may be called from any goroutine, while the writer goes on. It waits for the previous sync,
// and fails if that has failed.
func (p *PendingSync) Run() error {
	defer close(p.done)
	if p.previous != nil {
		<-p.previous.done
		p.err = p.previous.err
		p.previous = nil
	}
	if p.err == nil {
		p.err = p.sync()
	}
	return p.err
}

func (p *PendingSync) sync() error {
	for _, t := range append(p.left, p.current) {
		if err := p.ring.use(t, t.sync); err != nil {
			return err
		}
	}
	if p.elsewhere != nil {
		if err := p.elsewhere(); err != nil {
			return err
		}
	}
	p.ring.durable.Store(p.current.end.Number - 1)
	for _, t := range p.left {
		if err := p.ring.use(t, t.mark); err != nil {
			return err
		}
	}
	return nil
}

// use calls do within the lease of a target. After an error the file is unusable.
func (r *Ring) use(t syncTarget, do func(*file) error) (err error) {
	t.lease.use(func(f *file) {
		err = do(f)
		if err != nil {
			err = r.failFile(f, err)
		}
	})
	return err
}

func (t syncTarget) sync(f *file) error {
	if err := f.Sync(); err != nil {
		return err
	}
	f.durable.Store(t.length)
	return nil
}

// mark writes a durability marker after the file switch, because the first group of the next file was written too
// early to record that this one is durable.
func (t syncTarget) mark(f *file) error {
	_, err := f.WriteAt(marker(t.end, t.length), t.end.Offset)
	return err
}

// writebackStep is how many bytes of unsynced groups are passed to the disk at a time.
const writebackStep = 2 << 20

// startWriteback starts the writeback of the completed steps. Otherwise a sync would keep the disk busy with a whole
// file, and on some file systems block other writes meanwhile. Starting it can block too, so an Unhurried ring leaves
// that to a goroutine. The steps that are completed while this runs join the next.
func (r *Ring) startWriteback() {
	from, to := r.hastened, r.at.Offset-r.at.Offset%writebackStep
	if from >= to || r.hastening.Load() {
		return
	}
	r.hastened = to
	if !r.Unhurried {
		r.current.Hasten(from, to-from)
		return
	}
	r.hastening.Store(true)
	current := r.lease
	r.working.Go(func() {
		current.use(func(f *file) { f.Hasten(from, to-from) })
		r.hastening.Store(false)
	})
}
