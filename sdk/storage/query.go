package storage

// Query asks for a page of a log: a range of sequences, or, if Seqs is not
// empty, those listed.
type Query struct {
	Log      LogID
	From, To uint64 // both included; To 0: to the end
	Reverse  bool   // from To down to From
	Seqs     []uint64
	Fields   Fields
	// The page ends at these limits, but has at least one record; 0 is the driver's choice.
	MaxRecords, MaxBytes int
	// Subjects, if not empty, says that only records that match one of these (wildcards
	// as in subscriptions) are wanted. A driver without Filters ignores it, and
	// no driver promises to leave out everything else.
	Subjects []string
}

// Fields selects what of a record is wanted besides sequence, time and sum.
type Fields uint8

// The fields.
const (
	Subject Fields = 1 << iota
	Header
	Payload
	AllFields = Subject | Header | Payload
)

// Frame is a page of records, and the memory they lie in. It belongs to the
// reader, who uses it for one Read after the other; each one overwrites the last.
// The zero Frame is ready.
type Frame struct {
	// Records in the order of the query. Their slices are valid until the next Read with this frame.
	Records []Record
	// More: the page ended before the query did. Next is where to go on: Query.From, or
	// Query.To of a reversed one, or an index into Query.Seqs.
	More bool
	Next uint64

	space []byte // room not handed out yet; what was handed out lies before it
}

// Reset makes the frame ready for the next page. It keeps its memory.
func (f *Frame) Reset() {
	f.Records = f.Records[:0]
	f.More = false
	f.Next = 0
	f.space = f.space[:0]
}

// Room hands out n bytes of the frame's memory, with whatever they held. They are valid until
// Reset. Drivers read into them.
func (f *Frame) Room(n int) []byte {
	used := len(f.space)
	if cap(f.space)-used < n {
		// Records may point into the old room: it is left to them.
		f.space = make([]byte, 0, max(n, 2*cap(f.space), 4096))
		used = 0
	}
	f.space = f.space[: used+n : cap(f.space)]
	return f.space[used : used+n : used+n]
}

// Add copies a record into the frame, without the fields that are not wanted.
func (f *Frame) Add(r *Record, fields Fields) {
	copied := Record{Seq: r.Seq, Time: r.Time, Sum: r.Sum}
	if fields&Subject != 0 {
		copied.Subject = f.keep(r.Subject)
	}
	if fields&Header != 0 {
		copied.Header = f.keep(r.Header)
	}
	if fields&Payload != 0 {
		copied.Payload = f.keep(r.Payload)
	}
	f.Records = append(f.Records, copied)
}

// keep copies bytes into the frame; nothing stays nil.
func (f *Frame) keep(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	room := f.Room(len(b))
	copy(room, b)
	return room
}
