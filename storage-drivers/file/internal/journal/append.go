package journal

import "hash/crc32"

// maxAppendedBody is the body size in bytes beyond which Append does not grow a group. Its padding is negligible by
// then, and a power loss discards a torn group as a whole.
const maxAppendedBody = 128 << 10

// CanAppend reports whether Append can add that many bytes of frames to the last group. That requires a group whose
// sync has not begun, and space for it in the file as it is.
func (r *Ring) CanAppend(bytes int) bool {
	length := int(r.last.length) + bytes
	end := r.lastOffset + padded(length)
	return r.unsynced && r.last.batches > 0 && length <= maxAppendedBody &&
		end < r.current.written && r.fits(end)
}

// Append adds the frames of the next batches to the last group, so that they need no page of their own. With sync, it
// then makes the group durable. CanAppend must have allowed it. Append changes the position after the group, so no
// checkpoint may hold that position. It may overwrite the spare capacity of frames.
//
// The frames are written first, and the header that includes them second. A process that is killed in between leaves
// the group as it was. After an error, the group is also as it was, unless the disk refuses that too.
func (r *Ring) Append(frames []byte, batches int, sync bool) error {
	r.onePageCommits = 0
	grown := r.last
	grown.length += uint32(len(frames))
	grown.batches += uint32(batches)
	grown.bodySum = crc32.Update(grown.bodySum, castagnoli, frames)
	offset := r.lastOffset + HeaderSize + int64(r.last.length)
	oldEnd, end := r.at.Offset, r.lastOffset+padded(int(grown.length))
	if end > oldEnd { // a new page is written whole, so that it need not be read first
		frames = append(frames, zeros[:end-offset-int64(len(frames))]...)
	}
	if _, err := r.current.WriteAt(frames, offset); err != nil {
		return r.fail(err)
	}
	sum, err := r.rewriteHeader(&grown)
	if err == nil && sync {
		err = r.syncGroups()
	}
	if err != nil {
		_, _ = r.rewriteHeader(&r.last) // the first error is reported, and stops the store
		return r.fail(err)
	}
	r.last = grown
	r.at.Offset = end
	r.at.Previous = sum
	r.written.Add(end - oldEnd)
	if !sync {
		r.startWriteback()
	}
	return nil
}

// rewriteHeader overwrites the header of the last group, and returns the new checksum.
func (r *Ring) rewriteHeader(h *header) (uint32, error) {
	if r.headerBuf == nil {
		r.headerBuf = make([]byte, HeaderSize)
	}
	sum := h.put(r.headerBuf)
	_, err := r.current.WriteAt(r.headerBuf, r.lastOffset)
	return sum, err
}
