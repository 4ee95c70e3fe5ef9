package file

import (
	"math/bits"
	"sync/atomic"

	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/storage-drivers/file/internal/image"
	"github.com/trellismq/trellis/storage-drivers/file/internal/segment"
)

// A store with a size limit keeps all its files below a ceiling: the limit, or the live data if that is more, plus an
// overhead. The space between the live data and the ceiling is shared out as follows.
//
//	1/4   the journal, four files of a twentieth and some slack
//	1/4   spare files
//	1/16  batches in flight
//	5/8   when all but the live data takes more, the maintainer reclaims whatever it can
//	7/8   writers wait here; the rest is for the copies that compaction makes

const (
	// overheadPart is the ratio of a large size limit to its overhead.
	overheadPart = 8
	// minLimitedSize is the smallest size, in bytes, to which a limit lowers a file or the buffer.
	minLimitedSize = 16 << 10
)

// limiter is the state of a store's size limit.
type limiter struct {
	limit func() int64
	waste int64 // see storage.Space.MaxWaste; 0 if there is no such limit

	checkpoint atomic.Int64 // size of the last checkpoint in bytes
	// pinned is the waste, in bytes, that the maintainer could not reclaim, such as that of damaged segments. It raises
	// the ceiling, because writers would otherwise wait forever.
	pinned   atomic.Int64
	progress chan struct{} // the maintainer signals a waiting writer to check the budget again
}

// sizes are the settings that a limit lowers, in bytes.
type sizes struct{ journal, segment, reserve, buffer int64 }

// budget is the disk use of a store at one moment, and the thresholds derived from it. All values are bytes.
type budget struct {
	sizes
	limited  bool
	overhead int64
	used     int64 // including records that are not in their segments yet
	room     int64
	reclaim  int64 // use above which the maintainer reclaims space
	stop     int64 // use above which writers wait
	ceiling  int64
}

// excess returns how many bytes the maintainer has to reclaim.
func (b *budget) excess() int64 { return b.used - b.reclaim }

// admits reports whether a write that needs takes bytes may proceed, given the use when it began to wait. A store that
// was above its ceiling may return to that use, so it accepts writes while it shrinks. Any other store must stay below
// stop: its earlier use includes the copies made by compaction, and returning to it would raise the use with every
// round.
func (b *budget) admits(takes, before int64) bool {
	return b.used+takes <= b.stop || before > b.ceiling && b.used+takes <= before
}

// budget measures the store. The image is nil while the store is being opened.
func (s *Store) budget(im *image.Image) budget {
	b := budget{sizes: sizes{s.journal, s.segment, s.reserve, int64(s.buffer)}}
	limit := min(s.limiter.limit(), 1<<60)
	if limit <= 0 {
		return b
	}
	var live int64
	if im != nil {
		live, b.used = s.usage(im)
	}
	overhead := max(s.thresholds.MinOverhead, max(limit, live)/overheadPart)
	ceiling := max(limit, live) + overhead
	b.limited = true
	b.overhead = overhead
	b.room = ceiling - live
	ceiling += s.limiter.pinned.Load()
	b.reclaim = ceiling - b.room/8*3
	b.stop = ceiling - b.room/8
	b.ceiling = ceiling
	fit := func(size *int64, most int64) { *size = min(*size, max(most/segment.Page*segment.Page, minLimitedSize)) }
	fit(&b.journal, b.room/20)
	fit(&b.reserve, b.room/4)
	fit(&b.buffer, b.room/16)
	fit(&b.segment, 1<<(bits.Len64(uint64(overhead))-1)/16) // a power of two, so that spare files still fit
	return b
}

// usage returns the bytes that the live data needs on disk, and the bytes that all files and buffered records take.
func (s *Store) usage(im *image.Image) (live, used int64) {
	state := im.State()
	segments, files := s.files.Usage()
	journal, _ := s.ring.Usage()
	checkpoints := 2 * s.limiter.checkpoint.Load()
	live = int64(state.Bytes+state.Records*(frame.HeaderSize+2)) + int64(files)*2*segment.Page + checkpoints
	return live, segments + im.Unwritten() + journal + checkpoints
}

// resize applies sizes to future writes. The caller holds the commit lock.
func (s *Store) resize(im *image.Image, to sizes) {
	s.mu.Lock()
	from := s.effective
	s.effective = to
	s.mu.Unlock()
	s.files.Resize(to.segment, to.reserve)
	if to.segment != from.segment {
		im.Resize(uint32(to.segment))
	}
}

// makeRoom prepares the store for a group of the given size, and waits until the budget admits it. The caller holds the
// commit lock.
func (s *Store) makeRoom(im *image.Image, bytes int64) error {
	b := s.budget(im)
	s.ring.Resize(min(b.journal, s.journalForData.Load()))
	if b.limited {
		s.resize(im, b.sizes)
		if s.ring.Length() > 2*b.journal {
			s.trimJournal(b)
			s.rotationWanted.Store(true)
		}
	}
	if err := s.rotateIfWanted(im); err != nil || !b.limited {
		return err
	}
	takes := 2 * bytes // in the journal and in segments
	for before := b.used; b.excess() > 0; b = s.budget(im) {
		if err := s.releaseOutOfLine(); err != nil {
			return err
		}
		s.needCheckpoint()
		if b.admits(takes, before) {
			break
		}
		select {
		case <-s.limiter.progress:
		case <-s.maintainerDone:
			return s.failure()
		}
	}
	return nil
}

// notifyProgress wakes a writer that waits for space.
func (l *limiter) notifyProgress() {
	select {
	case l.progress <- struct{}{}:
	default:
	}
}
