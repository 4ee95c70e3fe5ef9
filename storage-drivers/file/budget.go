package file

import (
	"math/bits"
	"sync/atomic"

	"github.com/trellismq/trellis/internal/base/storelimit"
	"github.com/trellismq/trellis/storage-drivers/file/frame"
	"github.com/trellismq/trellis/storage-drivers/file/image"
	"github.com/trellismq/trellis/storage-drivers/file/segment"
)

// A store with a size limit keeps all its files below a ceiling: the limit, or the live data if that is more, plus an
// overhead. The room between the live data and the ceiling is shared out as follows.
//
//	1/4   the journal, four files of a twentieth and some slack
//	1/4   spare files
//	1/16  batches in flight
//	5/8   when all but the live data takes more, the keeper reclaims whatever it can
//	7/8   writers wait here; the rest is for the copies that compaction makes

const (
	// overheadPart is the part of a large limit that the overhead is.
	overheadPart = 8
	// minFitted is the smallest size that a limit gives to a file or the buffer.
	minFitted = 16 << 10
)

// limiter is the state of a store's size limit.
type limiter struct {
	limit storelimit.Limit

	checkpoint atomic.Int64 // bytes of the last one
	// pinned is waste that the keeper could not reclaim, such as that of damaged segments. It raises the ceiling, as
	// writers would wait for ever otherwise.
	pinned   atomic.Int64
	progress chan struct{} // from the keeper to a writer that waits: look again
}

// sizes are the settings that a limit lowers, in bytes.
type sizes struct{ journal, segment, reserve, buffer int64 }

// budget is the disk use of a store at one moment, and what follows from it. All are bytes.
type budget struct {
	sizes
	limited  bool
	overhead int64
	used     int64 // with records that are still to be written
	room     int64
	reclaim  int64 // use above which the keeper reclaims
	stop     int64 // use above which writers wait
	ceiling  int64
}

// excess is how much the keeper has to reclaim.
func (b *budget) excess() int64 { return b.used - b.reclaim }

// admits reports whether a write that takes so many bytes may proceed, given the use when it began to wait. A store that
// was above its ceiling may return to that use, so it accepts writes while it shrinks. Any other store must stay below
// stop: its earlier use includes copies of compaction, and returning to it would raise the use with every round.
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
		state := im.State()
		segments, files := s.files.Usage()
		journal, _ := s.ring.Usage()
		checkpoints := 2 * s.limiter.checkpoint.Load()
		live = int64(state.Bytes+state.Records*(frame.HeaderSize+2)) + int64(files)*2*segment.Page + checkpoints
		b.used = segments + im.Unwritten() + journal + checkpoints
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
	fit := func(size *int64, most int64) { *size = min(*size, max(most/segment.Page*segment.Page, minFitted)) }
	fit(&b.journal, b.room/20)
	fit(&b.reserve, b.room/4)
	fit(&b.buffer, b.room/16)
	fit(&b.segment, 1<<(bits.Len64(uint64(overhead))-1)/16) // a power of two, so that spares go on fitting
	return b
}

// resize applies sizes to what is written from now on. The caller has the role.
func (s *Store) resize(im *image.Image, to sizes) {
	s.mu.Lock()
	from := s.fitted
	s.fitted = to
	s.mu.Unlock()
	s.ring.Resize(to.journal)
	s.files.Resize(to.segment, to.reserve)
	if to.segment != from.segment {
		im.Resize(uint32(to.segment))
	}
}

// makeRoom prepares the store for a group of so many bytes, and waits until the budget admits it. The caller has the
// role.
func (s *Store) makeRoom(im *image.Image, bytes int64) error {
	b := s.budget(im)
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
		if err := s.releasePlaced(); err != nil {
			return err
		}
		s.needCheckpoint()
		if b.admits(takes, before) {
			break
		}
		select {
		case <-s.limiter.progress:
		case <-s.keeperEnded:
			return s.failure()
		}
	}
	return nil
}

// announce wakes a writer that waits for room.
func (l *limiter) announce() {
	select {
	case l.progress <- struct{}{}:
	default:
	}
}
