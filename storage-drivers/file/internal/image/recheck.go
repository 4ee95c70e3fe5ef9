package image

import (
	"slices"

	"github.com/trellismq/trellis/sdk/storage"
)

// A checkpoint lists the known damage, but files may be put back. So damage is examined again when the image is loaded,
// and a missing file whenever a read needs it.

// reload replaces the lost segment at an index if its file is usable again, and reports whether it is.
func (im *Image) reload(l *log, i int) bool {
	lost := l.segments[i]
	if lost.Count() == 0 {
		return false
	}
	found := lost.Reload(im.files)
	if found == nil {
		return false
	}
	l.segments[i] = found
	l.size = l.size - lost.Bytes() + found.Bytes()
	l.damage.Remove(span(found))
	im.compactionDue = true
	return true
}

// reloadMissing reports whether the file that a read has missed is back.
func (im *Image) reloadMissing(d *storage.Damage) bool {
	im.mu.Lock()
	defer im.mu.Unlock()
	l := im.logs[d.Log]
	if l == nil {
		return false
	}
	i := l.at(d.Range.First)
	if i == len(l.segments) {
		return false
	}
	im.files.CloseIdle(l.segments[i].File)
	if !l.segments[i].Missing {
		return false
	}
	im.uncount(l)
	defer im.recount(l)
	return im.reload(l, i)
}

// recheckDamage forgets the damage of records that are intact again. It reads each range up to its first damaged one.
func (im *Image) recheckDamage(l *log) {
	for _, r := range slices.Clone(l.damage) {
		for seq := r.First; seq <= r.Last && im.intact(l, seq); seq++ {
			l.damage.Remove(storage.Range{First: seq, Last: seq})
		}
	}
}

// MissingFiles returns the IDs of the segment files that were missing when the image was loaded.
func (im *Image) MissingFiles() map[uint64]bool {
	im.mu.RLock()
	defer im.mu.RUnlock()
	missing := make(map[uint64]bool)
	for _, d := range im.damage {
		if d.Missing {
			missing[d.segment.File] = true
		}
	}
	return missing
}
