package frame

import (
	"encoding/binary"
	"fmt"
	"math"
	"time"
)

// fieldHead is the size of the head of a field: its number and the length of its value.
const fieldHead = 4 + 4

// integerSize is the length of every number.
const integerSize = 8

// A row writes or reads the fields of a value and of those within it, so that one list of them serves both directions: each method is told the
// number of a field and where its value is or belongs. What is zero is not written. A value is asked for its fields in the order of their numbers,
// and those that nobody asks for are skipped. After the first error nothing more is read.
type row struct {
	reading bool
	err     error
	place
}

// place is where a row is within one value.
type place struct {
	b  []byte // all that is written, or the fields to be read
	at int    // where the first of them is that was not passed, when they are in order
	// first is the number of that field; 0 when any may be there, none when there are no more, or while writing.
	first    uint32
	ordered  bool   // the fields to be read are in the order of their numbers, as most are
	together string // all of b, once a text was read
}

// maxTexts is up to how many bytes the texts of a value share memory.
const maxTexts = 1024

// none is a number that no field has.
const none = math.MaxUint32

// headAt returns the head of the field at an offset of b: its number, and where its value ends.
func headAt(b []byte, at int) (number uint32, end int) {
	head := binary.LittleEndian.Uint64(b[at:])
	return uint32(head), at + fieldHead + int(head>>32)
}

// begin goes to the first of the fields that b holds, which have to be well-formed.
func (r *row) begin(b []byte) {
	r.place = place{b: b, first: none, ordered: true}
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

func (r *row) fail(format string, args ...any) {
	r.stop(&Error{HeaderSize, fmt.Sprintf(format, args...)})
}

// stop has nothing more be read, because of err.
func (r *row) stop(err error) {
	if r.err == nil {
		r.err = err
	}
	r.first = none
}

// find returns where the value of a field is, and 0, 0 when it is not there.
func (r *row) find(number uint16) (from, to int) {
	if uint32(number) < r.first {
		return 0, 0
	}
	b := r.b
	at := r.at
	first := uint32(none)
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

// each hands over every value of a field.
func (r *row) each(number uint16, use func(value []byte)) {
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

// put writes the head of a field, whose value is to follow.
func (r *row) put(number uint16, size int) {
	r.b = binary.LittleEndian.AppendUint64(r.b, uint64(number)|uint64(size)<<32)
}

// complete writes how long the value of a field is that ends here. Its head, with some other length, was put at start.
func (r *row) complete(start int) {
	binary.LittleEndian.PutUint32(r.b[start+4:], uint32(len(r.b)-start-fieldHead))
}

// enter goes into the value of a field, which has fields of its own, until leave. It reports false when it is not there.
func (r *row) enter(number uint16) (outer place, there bool) {
	from, to := r.find(number)
	if to == 0 {
		return place{}, false
	}
	outer = r.place
	r.begin(r.b[from:to:to])
	return outer, true
}

// leave goes back to where enter was called.
func (r *row) leave(outer place) {
	if r.err == nil {
		r.place = outer
	}
}

// Most members of most values are zero, and most fields are not there. So each kind of field has a short function that finds out whether there is
// anything to do, and that the compiler puts in place of its calls: in a WASM guest in Go, a call costs more than such a field needs.

// bytes is a field that points into the frame. An empty one is nil.
func (r *row) bytes(number uint16, v *[]byte) {
	if *v != nil || uint32(number) >= r.first {
		r.moveBytes(number, v)
	}
}

func (r *row) moveBytes(number uint16, v *[]byte) {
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

func (r *row) text(number uint16, v *string) {
	if *v != "" || uint32(number) >= r.first {
		r.textsFrom(number, v)
	}
}

// textsFrom is texts whose fields have numbers in a row, the first of them number. All of them cost little more than one.
func (r *row) textsFrom(number uint16, texts ...*string) {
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

// readTexts goes through the fields once. The texts of a short value are one string, so that they need memory only once.
func (r *row) readTexts(number uint32, texts []*string) {
	for _, v := range texts {
		if *v != "" {
			*v = ""
		}
	}
	if number+uint32(len(texts)) <= r.first {
		return
	}
	if r.together == "" && len(r.b) <= maxTexts {
		r.together = string(r.b)
	}
	b := r.b
	together := r.together
	at := r.at
	first := uint32(none)
	for at < len(b) {
		n, end := headAt(b, at)
		if i := uint(n - number); i >= uint(len(texts)) {
			if n > number && r.ordered {
				first = n
				break
			}
		} else if together != "" {
			*texts[i] = together[at+fieldHead : end]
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

func (r *row) texts(number uint16, v *[]string) {
	if *v != nil || uint32(number) >= r.first {
		r.moveTexts(number, v)
	}
}

func (r *row) moveTexts(number uint16, v *[]string) {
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

func (r *row) flag(number uint16, v *bool) {
	if *v || uint32(number) >= r.first {
		r.moveFlag(number, v)
	}
}

func (r *row) moveFlag(number uint16, v *bool) {
	if r.reading {
		read, _ := r.number(number, math.MaxUint8)
		*v = read != 0
		return
	}
	r.putNumber(number, 1)
}

// integral is any kind of integer. Those with a sign have 64 bits.
type integral interface {
	~int | ~int64 | ~uint8 | ~uint16 | ~uint32 | ~uint64
}

func integer[T integral](r *row, number uint16, v *T) {
	if *v != 0 || uint32(number) >= r.first {
		moveInteger(r, number, v)
	}
}

func moveInteger[T integral](r *row, number uint16, v *T) {
	if r.reading {
		read, _ := r.number(number, uint64(T(0)-1))
		*v = T(read)
		return
	}
	r.putNumber(number, uint64(*v))
}

func (r *row) putNumber(number uint16, v uint64) {
	r.put(number, integerSize)
	r.b = binary.LittleEndian.AppendUint64(r.b, v)
}

// number reads a number, and reports whether it is there.
func (r *row) number(number uint16, most uint64) (read uint64, there bool) {
	from, to := r.find(number)
	if to == 0 {
		return 0, false
	}
	if to-from != integerSize {
		r.fail("a number has %d bytes, expected %d", to-from, integerSize)
		return 0, false
	}
	read = binary.LittleEndian.Uint64(r.b[from:])
	if read > most {
		r.fail("%d is too large", read)
		return 0, false
	}
	return read, true
}

// The first and the last moment that can be written, in the years 1677 and 2262.
var earliest, latest = time.Unix(0, math.MinInt64), time.Unix(0, math.MaxInt64)

// moment is a time in nanoseconds since 1970, or the nearest that can be written. The zero time is not written.
func (r *row) moment(number uint16, v *time.Time) {
	if r.reading {
		*v = time.Time{}
		if read, there := r.number(number, math.MaxUint64); there {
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

// nested is a value with fields of its own. One that has none set is not written.
func nested[T any](r *row, number uint16, v *T, fields func(*row, *T)) {
	if r.reading {
		outer, there := r.enter(number)
		if !there {
			var nothing T
			*v = nothing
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

// optional is a nested value that may be nil.
func optional[T any](r *row, number uint16, v **T, fields func(*row, *T)) {
	if *v != nil || uint32(number) >= r.first {
		moveOptional(r, number, v, fields)
	}
}

func moveOptional[T any](r *row, number uint16, v **T, fields func(*row, *T)) {
	if !r.reading {
		start := len(r.b)
		r.put(number, 0)
		fields(r, *v)
		r.complete(start)
		return
	}
	*v = nil
	if outer, there := r.enter(number); there {
		*v = new(T)
		fields(r, *v)
		r.leave(outer)
	}
}

// list is any number of nested values, in order.
func list[T any](r *row, number uint16, v *[]T, fields func(*row, *T)) {
	if *v != nil || uint32(number) >= r.first {
		moveList(r, number, v, fields)
	}
}

func moveList[T any](r *row, number uint16, v *[]T, fields func(*row, *T)) {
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
		outer := r.place
		r.begin(value)
		var item T
		*v = append(*v, item)
		fields(r, &(*v)[len(*v)-1])
		r.leave(outer)
	})
}

// beginFields makes a row that appends a frame of fields.
func beginFields(b []byte, call Call) row {
	return row{place: place{b: begin(b, Fields, uint16(call)), first: none}}
}

// finish returns all that is written, with the frame complete that begins at start, and leaves the row empty.
func (r *row) finish(start int) []byte {
	b, count := r.b, 0
	for at := start + HeaderSize; at < len(b); count++ {
		_, at = headAt(b, at)
	}
	*r = row{}
	return end(b, start, count)
}

// open goes to the first field of a frame.
func (r *row) open(b []byte) (Call, error) {
	h, rest, err := open(b, Fields)
	if err != nil {
		return 0, err
	}
	r.begin(rest.frame[rest.at:])
	return Call(h.Call), r.err
}

// close leaves the row empty, and returns what was wrong with the fields.
func (r *row) close() error {
	err := r.err
	*r = row{}
	return err
}
