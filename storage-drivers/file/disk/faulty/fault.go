package faulty

import (
	"slices"
	"syscall"
)

const (
	errReadOnly = syscall.EROFS
	errFull     = syscall.ENOSPC
)

// Fault makes operations fail. A failed Sync loses a part of the data that it should have made durable, and does not
// retry it: the next Sync succeeds without that data.
type Fault struct {
	Kind  Kind
	Name  func(name string) bool // selects the files; nil for all
	Skip  int                    // how many operations succeed first
	Times int                    // how many then fail; 0 for all
	Err   error                  // syscall.EIO unless set
	Keep  int                    // bytes that a failing Write still writes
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

// Heal removes all faults and the limit, and makes the disk writable. It reports whether any of them has failed an
// operation.
func (d *Disk) Heal() (triggered bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	triggered = d.triggered
	d.faults = nil
	d.limit = -1
	d.readOnly = false
	d.triggered = false
	return triggered
}

// SetReadOnly makes every modifying operation fail with syscall.EROFS.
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

// Used returns how many bytes are allocated to files.
func (d *Disk) Used() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return int64(d.tree.allocated()) * pageSize
}

// fault returns why an operation fails, and shortens a write to the part that still happens. The caller holds mu.
func (d *Disk) fault(op *Operation) error {
	err := d.faultOf(op)
	d.triggered = d.triggered || err != nil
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

// full returns an error if an operation needs more space than is free.
func (d *Disk) full(op *Operation) error {
	switch op.Kind {
	case Create, MakeDir:
		if d.tree.allocated() >= d.limit {
			return errFull
		}
	case Write:
		free, c := d.limit-d.tree.allocated(), d.tree.nodes[op.node].now
		for from := op.Offset; from < op.Offset+op.Size; from = from/pageSize*pageSize + pageSize {
			if c.allocated(from, from+1) > 0 {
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
