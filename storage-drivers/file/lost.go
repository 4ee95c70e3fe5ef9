package file

import (
	"math"

	"github.com/trellismq/trellis/sdk/storage"
	"github.com/trellismq/trellis/storage-drivers/file/internal/frame"
	"github.com/trellismq/trellis/storage-drivers/file/internal/image"
	"github.com/trellismq/trellis/storage-drivers/file/internal/journal"
)

// lostBytes counts the bytes of records that lost groups had appended to each log.
type lostBytes map[storage.LogID]uint64

// add counts the appends in frames, which may be incomplete.
func (l *lostBytes) add(frames []byte) {
	if *l == nil {
		*l = make(lostBytes)
	}
	for len(frames) > 0 {
		one, rest, err := frame.Cut(frames)
		if err != nil {
			return
		}
		frames = rest
		reader := frame.Read(one)
		var op frame.Op
		for {
			if more, err := reader.Next(&op); err != nil || !more {
				break
			}
			if op.Kind == storage.Append {
				(*l)[op.Log] += uint64(op.Records.Bytes())
			}
		}
	}
}

// cut marks the logs of an image as having lost their end. If acknowledged data is lost, it may have belonged to any
// log, so all are marked.
func (l lostBytes) cut(im *image.Image, end *journal.End) {
	if end.Acknowledged {
		for _, info := range im.Logs(storage.LogID{}, math.MaxInt) {
			im.Cut(info.ID, l[info.ID], true)
		}
		return
	}
	for id, bytes := range l {
		im.Cut(id, bytes, false)
	}
}
