package faulty

import "io/fs"

// The methods in this file damage a disk that no store has open. They are not recorded as operations. An unknown file
// name is an error.

// Flip inverts the bits of a mask in one byte.
func (d *Disk) Flip(name string, off int64, mask byte) error {
	return d.damage(name, func(n *node) {
		n.now.own(int(off / pageSize)).data[off%pageSize] ^= mask
	})
}

// Cut sets the length of a file. A longer file ends with zeros.
func (d *Disk) Cut(name string, size int64) error {
	return d.damage(name, func(n *node) { n.now.resize(size) })
}

// Delete removes a file.
func (d *Disk) Delete(name string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, ok := d.tree.find(name); !ok {
		return failed(Operation{Kind: Remove, Name: name}, fs.ErrNotExist)
	}
	dir, _ := d.parent(name)
	d.tree.apply(&Operation{Kind: Remove, Name: name, node: dir})
	d.tree.apply(&Operation{Kind: SyncDir, node: dir})
	return nil
}

// Swap exchanges the contents of two files.
func (d *Disk) Swap(one, other string) error {
	copied := d.Crash(LoseNothing())
	if err := d.Replace(one, copied, other); err != nil {
		return err
	}
	return d.Replace(other, copied, one)
}

// Replace copies a file's content from another disk, such as an older copy of this one.
func (d *Disk) Replace(name string, from *Disk, source string) error {
	from.mu.Lock()
	id, ok := from.tree.find(source)
	if !ok {
		from.mu.Unlock()
		return failed(Operation{Kind: Open, Name: source}, fs.ErrNotExist)
	}
	c := from.tree.nodes[id].now.share()
	from.mu.Unlock()
	return d.damage(name, func(n *node) { n.now = c })
}

// damage changes a file durably, without an operation.
func (d *Disk) damage(name string, change func(n *node)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	id, ok := d.tree.find(name)
	if !ok || d.tree.nodes[id].isDir() {
		return failed(Operation{Kind: Write, Name: name}, fs.ErrNotExist)
	}
	n := d.tree.nodes[id]
	change(n)
	n.durable = n.now.share()
	return nil
}

// Files returns the sizes of all files.
func (d *Disk) Files() map[string]int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	sizes := map[string]int64{}
	d.tree.files(func(name string, n *node) {
		if !n.isDir() {
			sizes[name] = n.now.size
		}
	})
	return sizes
}

// Bytes returns the content of a file, or nil if it does not exist.
func (d *Disk) Bytes(name string) []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	id, ok := d.tree.find(name)
	if !ok || d.tree.nodes[id].isDir() {
		return nil
	}
	c := d.tree.nodes[id].now
	data := make([]byte, c.size)
	c.read(data, 0)
	return data
}
