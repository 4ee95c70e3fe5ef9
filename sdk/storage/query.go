package storage

// Query selects a page of a log: a range of sequences or, if Seqs is not empty, the listed sequences.
type Query struct {
	Log      LogID
	From, To uint64 // both inclusive; a To of 0 means the end of the log
	Reverse  bool   // from To down to From
	Seqs     []uint64
	Fields   Fields
	// MaxRecords and MaxBytes limit the page, which still has at least one record. 0 lets the driver choose.
	MaxRecords, MaxBytes int
	// Subjects, if not empty, asks only for records that match one of these subjects, which may contain NATS wildcards.
	// It is a hint: a driver without Filters ignores it, and any driver may return other records too.
	Subjects []string
	// TimesOnly, in a query without Fields, says that the reader does not need the checksums either. It is a hint, and
	// reaches only a compiled-in driver.
	TimesOnly bool `json:"-"`
}

// Fields selects the record fields to read in addition to sequence, time and checksum.
type Fields uint8

// The fields.
const (
	Subject Fields = 1 << iota
	Header
	Payload
	AllFields = Subject | Header | Payload
)

// Frame holds a page of records and the buffer that backs them. The reader owns it and reuses it; each Read overwrites
// the previous page. The zero Frame is ready to use.
type Frame struct {
	// Records are in the order of the query. Their slices are valid until the next Read with this frame.
	Records []Record
	// More means that the page ended before the query did. Next is then where to continue: the next Query.From, the
	// next Query.To of a reverse query, or an index into Query.Seqs.
	More bool
	Next uint64

	space []byte // the buffer; Room has allocated its length, and the remaining capacity is free
}

// Reset empties the frame for the next page. It keeps the buffer.
func (f *Frame) Reset() {
	f.Records = f.Records[:0]
	f.More = false
	f.Next = 0
	f.space = f.space[:0]
}

// Room allocates n bytes from the frame's buffer, for a driver to read into. They are not zeroed, and are valid until
// Reset.
func (f *Frame) Room(n int) []byte {
	used := len(f.space)
	if cap(f.space)-used < n {
		// Records may point into the old buffer, so it cannot be reused.
		f.space = make([]byte, 0, max(n, 2*cap(f.space), 4096))
		used = 0
	}
	f.space = f.space[: used+n : cap(f.space)]
	return f.space[used : used+n : used+n]
}

// Add copies a record into the frame, with only the selected fields.
func (f *Frame) Add(r *Record, fields Fields) {
	copied := Record{Seq: r.Seq, Time: r.Time, Sum: r.Sum}
	if fields&Subject != 0 {
		copied.Subject = f.copyBytes(r.Subject)
	}
	if fields&Header != 0 {
		copied.Header = f.copyBytes(r.Header)
	}
	if fields&Payload != 0 {
		copied.Payload = f.copyBytes(r.Payload)
	}
	f.Records = append(f.Records, copied)
}

// copyBytes copies b into the frame's buffer. It returns nil if b is empty.
func (f *Frame) copyBytes(b []byte) []byte {
	if len(b) == 0 {
		return nil
	}
	room := f.Room(len(b))
	copy(room, b)
	return room
}
