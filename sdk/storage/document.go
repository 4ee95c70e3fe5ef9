package storage

// Document is a small keyed value.
type Document struct {
	Key      []byte // 1 to MaxKey bytes
	Value    []byte // at most MaxDocument bytes
	Revision uint64 // from 1; chosen by the writer
	Sum      uint32 // DocumentSum of the other fields
}

// Intact reports whether the checksum is correct.
func (d *Document) Intact() bool { return d.Sum == DocumentSum(d) }

// DocumentSum returns a document's end-to-end checksum: the CRC-32C of the revision and the key length (eight bytes
// each, little-endian), followed by the key and the value.
func DocumentSum(d *Document) uint32 {
	sum := sumWord(0, d.Revision)
	sum = sumWord(sum, uint64(len(d.Key)))
	sum = sumBytes(sum, d.Key)
	return sumBytes(sum, d.Value)
}
