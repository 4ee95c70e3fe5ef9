package faulty

import (
	"slices"
	"syscall"
)

const (
	errReadOnly = syscall.EROFS
	errFull     = syscall.ENOSPC
)

// Fault makes operations fail. A Sync that fails loses a part of what it should have made durable, and does not try
// again: the next one succeeds without it.
type Fault struct {
	Kind  Kind
	Name  func(name string) bool // which files; nil is all
	Skip  int                    // that many succeed first
	Times int                    // then that many fail; 0 is all
	Err   error                  // syscall.EIO unless set
	Keep  int                    // bytes that a Write writes nevertheless
}

// Inject adds a fault. It stays until Heal.
func (d *Disk) Inject(f Fault) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if f.Err == nil {
		f.Err = syscall.EIO
	}
	d.faults = append(d.faults, &f)
}

// Heal removes all faults, the limit, and lets the disk be written. It tells whether one of these has made an operation fail.
func (d *Disk) Heal() (struck bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	struck = d.struck
	d.faults = nil
	d.limit = -1
	d.readOnly = false
	d.struck = false
	return struck
}

// SetReadOnly makes everything that would change the disk fail with syscall.EROFS.
func (d *Disk) SetReadOnly() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.readOnly = true
}

// Limit sets how many bytes fit on the disk, in pages of 4 KiB. A write that needs more writes what
// fits and fails with syscall.ENOSPC; so does a new file when there is no page left.
func (d *Disk) Limit(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.limit = int(bytes / pageSize)
}

// Used is how many bytes the files take on the disk.
func (d *Disk) Used() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return int64(d.tree.room()) * pageSize
}

// fault tells why an operation fails, and leaves in op what of a write is done nevertheless. The lock is held.
func (d *Disk) fault(op *Operation) error {
	err := d.faultOf(op)
	d.struck = d.struck || err != nil
	return err
}

func (d *Disk) faultOf(op *Operation) error {
	if d.readOnly && op.Kind >= Write {
		op.data = nil
		return errReadOnly
	}
	for i, f := range d.faults {
		if f.Kind != op.Kind || f.Name != nil && !f.Name(op.Name) {
			continue
		}
		if f.Skip > 0 {
			f.Skip--
			continue
		}
		if f.Times == 1 {
			d.faults = slices.Delete(d.faults, i, i+1)
		} else if f.Times > 1 {
			f.Times--
		}
		op.keep(f.Keep)
		return f.Err
	}
	if d.limit >= 0 {
		return d.full(op)
	}
	return nil
}

// full tells whether an operation needs more room than there is.
func (d *Disk) full(op *Operation) error {
	switch op.Kind {
	case Create, MakeDir:
		if d.tree.room() >= d.limit {
			return errFull
		}
	case Write:
		free, c := d.limit-d.tree.room(), d.tree.nodes[op.node].now
		for from := op.Offset; from < op.Offset+op.Size; from = from/pageSize*pageSize + pageSize {
			if c.room(from, from+1) > 0 {
				continue
			}
			if free <= 0 {
				op.keep(int(from - op.Offset))
				return errFull
			}
			free--
		}
	}
	return nil
}

// keep shortens a write.
func (op *Operation) keep(n int) {
	op.data = op.data[:min(n, len(op.data))]
	op.Size = int64(len(op.data))
}
