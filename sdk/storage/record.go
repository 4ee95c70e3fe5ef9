package storage

// Record is one entry of a log. Its slices point into the submitter's memory, which must stay valid until the batch is
// done, or into the frame that it was read into.
type Record struct {
	Seq     uint64 // from 1
	Time    int64  // Unix time in nanoseconds, set by the submitter
	Subject []byte
	Header  []byte
	Payload []byte
	Sum     uint32 // RecordSum of the other fields
}

// Size returns the record's size in bytes for limits and totals. It is the same on every driver.
func (r *Record) Size() int { return len(r.Subject) + len(r.Header) + len(r.Payload) }

// Intact reports whether the checksum is correct. The record must have been read with all its fields.
func (r *Record) Intact() bool { return r.Sum == RecordSum(r) }

// RecordSum returns a record's end-to-end checksum: the CRC-32C of sequence, time, subject length and header length
// (eight, eight, four and four bytes, little-endian), followed by subject, header and payload. The submitter computes
// it, the reader verifies it, and a driver stores it as the record's only checksum.
func RecordSum(r *Record) uint32 {
	sum := sumWord(0, r.Seq)
	sum = sumWord(sum, uint64(r.Time))
	sum = sumWord(sum, uint64(uint32(len(r.Subject)))|uint64(len(r.Header))<<32)
	sum = sumBytes(sum, r.Subject)
	sum = sumBytes(sum, r.Header)
	return sumBytes(sum, r.Payload)
}
