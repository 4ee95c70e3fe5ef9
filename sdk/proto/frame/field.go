package frame

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"
)

// fieldHead is the size of a field's head: its number and the length of its value.
const fieldHead = 4 + 4

// integerSize is the encoded size of every integer.
const integerSize = 8

// fieldCodec encodes or decodes the fields of a value, including nested values. Each method takes a field number and a
// pointer to the Go value, so one function that lists a type's fields serves both directions. Zero values are not
// encoded. Callers must visit fields in ascending order of number. Decoding skips the fields that are not visited, and
// stops at the first error.
type fieldCodec struct {
	reading bool
	err     error
	cursor
}

// cursor is the position of a fieldCodec within one value.
type cursor struct {
	b  []byte // the output so far, or the fields to decode
	at int    // if ordered, the offset of the first field that has not been passed
	// first is the number of the field at offset at. It is 0 if any field may be present, and noField if none is left
	// or while encoding.
	first   uint32
	ordered bool   // the input fields are in ascending order of number, as is usual
	shared  string // b as one string, once a string field has been decoded
}

// maxSharedText is the largest value, in bytes, whose string fields share one allocation.
const maxSharedText = 1024

// noField is a number that no field has.
const noField = math.MaxUint32

// headAt decodes the field head at an offset of b, and returns the field's number and the end of its value.
func headAt(b []byte, at int) (number uint32, end int) {
	head := binary.LittleEndian.Uint64(b[at:])
	return uint32(head), at + fieldHead + int(head>>32)
}

// begin checks that b holds well-formed fields, and moves to the first one.
func (r *fieldCodec) begin(b []byte) {
	r.cursor = cursor{b: b, first: noField, ordered: true}
	last, at := uint32(0), 0
	for len(b)-at >= fieldHead {
		number, end := headAt(b, at)
		if uint(end-at-fieldHead) > uint(len(b)-at-fieldHead) {
			break
		}
		if at == 0 {
			r.first = number
		}
		if number < last {
			r.ordered = false
		}
		last = number
		at = end
	}
	if at != len(b) {
		r.fail("truncated field")
	} else if !r.ordered {
		r.first = 0
	}
}

func (r *fieldCodec) fail(format string, args ...any) {
	r.stop(&Error{HeaderSize, fmt.Sprintf(format, args...)})
}

// stop records err, unless there is an earlier error, and ends decoding.
func (r *fieldCodec) stop(err error) {
	if r.err == nil {
		r.err = err
	}
	r.first = noField
}

// find returns the offsets of a field's value, or 0, 0 if the field is absent.
func (r *fieldCodec) find(number uint16) (from, to int) {
	if uint32(number) < r.first {
		return 0, 0
	}
	b := r.b
	at := r.at
	first := uint32(noField)
	for at < len(b) {
		n, end := headAt(b, at)
		if n == uint32(number) {
			from = at + fieldHead
			to = end
		} else if n > uint32(number) && r.ordered {
			first = n
			break
		}
		at = end
	}
	if r.ordered {
		r.at = at
		r.first = first
	}
	return from, to
}

// each calls use for each value of a repeated field.
func (r *fieldCodec) each(number uint16, use func(value []byte)) {
	if uint32(number) < r.first {
		return
	}
	for b, at := r.b, r.at; at < len(b) && r.err == nil; {
		n, end := headAt(b, at)
		if n == uint32(number) {
			use(b[at+fieldHead : end : end])
		} else if n > uint32(number) && r.ordered {
			return
		}
		at = end
	}
}

// put appends a field's head. The caller appends the value.
func (r *fieldCodec) put(number uint16, size int) {
	r.b = binary.LittleEndian.AppendUint64(r.b, uint64(number)|uint64(size)<<32)
}

// complete patches the length in the field head at start, for a value that ends at the end of the output.
func (r *fieldCodec) complete(start int) {
	binary.LittleEndian.PutUint32(r.b[start+4:], uint32(len(r.b)-start-fieldHead))
}

// enter moves into a nested value, until leave is called. It reports false if the field is absent.
func (r *fieldCodec) enter(number uint16) (outer cursor, found bool) {
	from, to := r.find(number)
	if to == 0 {
		return cursor{}, false
	}
	outer = r.cursor
	r.begin(r.b[from:to:to])
	return outer, true
}

// leave returns to the cursor that enter returned.
func (r *fieldCodec) leave(outer cursor) {
	if r.err == nil {
		r.cursor = outer
	}
}

// Most Go values are zero and most fields are absent. Each field type therefore has a short function that tests for
// this and is inlined, and a move function that does the work. In a Go WASM guest, a call costs more than the test.

// bytes encodes or decodes a byte field. The decoded slice points into the frame, and is nil if empty.
func (r *fieldCodec) bytes(number uint16, v *[]byte) {
	if *v != nil || uint32(number) >= r.first {
		r.moveBytes(number, v)
	}
}

func (r *fieldCodec) moveBytes(number uint16, v *[]byte) {
	if r.reading {
		*v = nil
		if from, to := r.find(number); from < to {
			*v = r.b[from:to:to]
		}
	} else if len(*v) > 0 {
		r.put(number, len(*v))
		r.b = append(r.b, *v...)
	}
}

func (r *fieldCodec) text(number uint16, v *string) {
	if *v != "" || uint32(number) >= r.first {
		r.textsFrom(number, v)
	}
}

// textsFrom encodes or decodes string fields with consecutive numbers, starting at number. It costs little more than a
// single field.
func (r *fieldCodec) textsFrom(number uint16, texts ...*string) {
	if r.reading {
		r.readTexts(uint32(number), texts)
		return
	}
	for i, v := range texts {
		if *v != "" {
			r.put(number+uint16(i), len(*v))
			r.b = append(r.b, *v...)
		}
	}
}

// readTexts decodes consecutive string fields in one pass. The strings of a small value share one allocation.
func (r *fieldCodec) readTexts(number uint32, texts []*string) {
	for _, v := range texts {
		if *v != "" {
			*v = ""
		}
	}
	if number+uint32(len(texts)) <= r.first {
		return
	}
	if r.shared == "" && len(r.b) <= maxSharedText {
		r.shared = string(r.b)
	}
	b := r.b
	shared := r.shared
	at := r.at
	first := uint32(noField)
	for at < len(b) {
		n, end := headAt(b, at)
		if i := uint(n - number); i >= uint(len(texts)) {
			if n > number && r.ordered {
				first = n
				break
			}
		} else if shared != "" {
			*texts[i] = shared[at+fieldHead : end]
		} else {
			*texts[i] = string(b[at+fieldHead : end])
		}
		at = end
	}
	if r.ordered {
		r.at = at
		r.first = first
	}
}

func (r *fieldCodec) texts(number uint16, v *[]string) {
	if *v != nil || uint32(number) >= r.first {
		r.moveTexts(number, v)
	}
}

func (r *fieldCodec) moveTexts(number uint16, v *[]string) {
	if r.reading {
		*v = nil
		r.each(number, func(value []byte) { *v = append(*v, string(value)) })
		return
	}
	for _, item := range *v {
		r.put(number, len(item))
		r.b = append(r.b, item...)
	}
}

func (r *fieldCodec) flag(number uint16, v *bool) {
	if *v || uint32(number) >= r.first {
		r.moveFlag(number, v)
	}
}

func (r *fieldCodec) moveFlag(number uint16, v *bool) {
	if r.reading {
		read, _ := r.number(number, math.MaxUint8)
		*v = read != 0
		return
	}
	r.putNumber(number, 1)
}

// integral is the set of integer types that fields can have. The signed ones have 64 bits.
type integral interface {
	~int | ~int64 | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

func integer[T integral](r *fieldCodec, number uint16, v *T) {
	if *v != 0 || uint32(number) >= r.first {
		moveInteger(r, number, v)
	}
}

func moveInteger[T integral](r *fieldCodec, number uint16, v *T) {
	if r.reading {
		read, _ := r.number(number, uint64(T(0)-1))
		*v = T(read)
		return
	}
	r.putNumber(number, uint64(*v))
}

func (r *fieldCodec) putNumber(number uint16, v uint64) {
	r.put(number, integerSize)
	r.b = binary.LittleEndian.AppendUint64(r.b, v)
}

// number decodes an integer field of at most limit, and reports whether it is present.
func (r *fieldCodec) number(number uint16, limit uint64) (read uint64, found bool) {
	from, to := r.find(number)
	if to == 0 {
		return 0, false
	}
	if to-from != integerSize {
		r.fail("a number has %d bytes, expected %d", to-from, integerSize)
		return 0, false
	}
	read = binary.LittleEndian.Uint64(r.b[from:])
	if read > limit {
		r.fail("%d is too large", read)
		return 0, false
	}
	return read, true
}

// The earliest and the latest time that can be encoded, in the years 1677 and 2262.
var earliest, latest = time.Unix(0, math.MinInt64), time.Unix(0, math.MaxInt64)

// timestamp encodes or decodes a time as Unix nanoseconds, clamped to the range that fits. The zero time is not
// encoded.
func (r *fieldCodec) timestamp(number uint16, v *time.Time) {
	if r.reading {
		*v = time.Time{}
		if read, found := r.number(number, math.MaxUint64); found {
			*v = time.Unix(0, int64(read)).UTC()
		}
	} else if !v.IsZero() {
		nearest := *v
		if v.Before(earliest) {
			nearest = earliest
		} else if v.After(latest) {
			nearest = latest
		}
		r.putNumber(number, uint64(nearest.UnixNano()))
	}
}

// nested encodes or decodes a value with fields of its own. It is omitted if all of them are zero.
func nested[T any](r *fieldCodec, number uint16, v *T, fields func(*fieldCodec, *T)) {
	if r.reading {
		outer, found := r.enter(number)
		if !found {
			var zero T
			*v = zero
			return
		}
		fields(r, v)
		r.leave(outer)
		return
	}
	start := len(r.b)
	r.put(number, 0)
	fields(r, v)
	r.complete(start)
	if len(r.b) == start+fieldHead {
		r.b = r.b[:start]
	}
}

// optional encodes or decodes a nested value that may be nil.
func optional[T any](r *fieldCodec, number uint16, v **T, fields func(*fieldCodec, *T)) {
	if *v != nil || uint32(number) >= r.first {
		moveOptional(r, number, v, fields)
	}
}

func moveOptional[T any](r *fieldCodec, number uint16, v **T, fields func(*fieldCodec, *T)) {
	if !r.reading {
		start := len(r.b)
		r.put(number, 0)
		fields(r, *v)
		r.complete(start)
		return
	}
	*v = nil
	if outer, found := r.enter(number); found {
		*v = new(T)
		fields(r, *v)
		r.leave(outer)
	}
}

// list encodes or decodes a repeated nested value, in order.
func list[T any](r *fieldCodec, number uint16, v *[]T, fields func(*fieldCodec, *T)) {
	if *v != nil || uint32(number) >= r.first {
		moveList(r, number, v, fields)
	}
}

func moveList[T any](r *fieldCodec, number uint16, v *[]T, fields func(*fieldCodec, *T)) {
	if !r.reading {
		for i := range *v {
			start := len(r.b)
			r.put(number, 0)
			fields(r, &(*v)[i])
			r.complete(start)
		}
		return
	}
	*v = nil
	r.each(number, func(value []byte) {
		outer := r.cursor
		r.begin(value)
		var item T
		*v = append(*v, item)
		fields(r, &(*v)[len(*v)-1])
		r.leave(outer)
	})
}

// beginFields returns a codec that appends a frame of fields to b.
func beginFields(b []byte, call Call) fieldCodec {
	return fieldCodec{b: begin(b, Fields, uint16(call)), first: noField}
}

// finish completes the frame that begins at start, resets the codec, and returns the output.
func (r *fieldCodec) finish(start int) []byte {
	b, count := r.b, 0
	for at := start + HeaderSize; at < len(b); count++ {
		_, at = headAt(b, at)
	}
	*r = fieldCodec{}
	return end(b, start, count)
}

// open checks the header of a frame of fields, and moves to the first field.
func (r *fieldCodec) open(b []byte) (Call, error) {
	h, rest, err := open(b, Fields)
	if err != nil {
		return 0, err
	}
	r.begin(rest.frame[rest.at:])
	return Call(h.Call), r.err
}

// close resets the codec, and returns the first decoding error.
func (r *fieldCodec) close() error {
	err := r.err
	*r = fieldCodec{}
	return err
}
