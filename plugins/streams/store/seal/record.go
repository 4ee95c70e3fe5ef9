package seal

import (
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"

	"github.com/trellismq/trellis/sdk/storage"
)

// lengthsSize is the size of the subject and header lengths at the start of a record's plaintext.
const lengthsSize = 8

// RecordOverhead is what sealing adds to a record, in bytes, with every cipher.
const RecordOverhead = headerSize + nonceSize + lengthsSize + tagSize

// aadSize is the size of a record's additional authenticated data: log ID, sequence and time.
const aadSize = 32

// putRecordAAD writes a record's additional authenticated data to dst.
func putRecordAAD(dst []byte, log storage.LogID, r *storage.Record) {
	copy(dst, log[:])
	binary.LittleEndian.PutUint64(dst[16:], r.Seq)
	binary.LittleEndian.PutUint64(dst[24:], uint64(r.Time))
}

// sealRecords encrypts the records of one operation. The results share one buffer, and are encrypted in place there.
func (s *Sealer) sealRecords(log storage.LogID, records []storage.Record) ([]storage.Record, error) {
	size := 0
	for i := range records {
		size += records[i].Size() + RecordOverhead
	}
	buf := make([]byte, size+len(records)*nonceSize+aadSize)
	nonces, aad := buf[size:len(buf)-aadSize], buf[len(buf)-aadSize:]
	rand.Read(nonces) // never fails
	out := make([]storage.Record, len(records))
	var id keyID
	var aead cipher.AEAD
	for i := range records {
		r := &records[i]
		if next := s.current().forRecord(log, r.Seq); next != id {
			var err error
			aead, err = s.aead(next)
			if err != nil {
				return nil, err
			}
			id = next
		}
		sealed := buf[: r.Size()+RecordOverhead : r.Size()+RecordOverhead]
		buf = buf[len(sealed):]
		id.putHeader(sealed)
		nonce := sealed[headerSize:][:nonceSize]
		copy(nonce, nonces[i*nonceSize:])
		plain := sealed[headerSize+nonceSize:][:lengthsSize]
		binary.LittleEndian.PutUint32(plain, uint32(len(r.Subject)))
		binary.LittleEndian.PutUint32(plain[4:], uint32(len(r.Header)))
		plain = append(append(append(plain, r.Subject...), r.Header...), r.Payload...)
		putRecordAAD(aad, log, r)
		aead.Seal(plain[:0], nonce, plain, aad)
		out[i] = storage.Record{Seq: r.Seq, Time: r.Time, Payload: sealed}
		out[i].Sum = storage.RecordSum(&out[i])
	}
	return out, nil
}

// Opener decrypts the records of one log. It is not safe for concurrent use.
type Opener struct {
	sealer *Sealer
	log    storage.LogID
	id     keyID
	aead   cipher.AEAD // cached for id
	aad    [aadSize]byte
}

// Opener returns an Opener for a page of a log's records.
func (s *Sealer) Opener(log storage.LogID) *Opener { return &Opener{sealer: s, log: log} }

// Record decrypts a record in place, in the memory of its payload. Sum remains that of the sealed record.
func (o *Opener) Record(r *storage.Record) error {
	id, err := parseHeader(r.Payload)
	if err != nil {
		return err
	}
	id = id.forRecord(o.log, r.Seq)
	if id != o.id || o.aead == nil {
		o.aead, err = o.sealer.aead(id)
		if err != nil {
			return err
		}
		o.id = id
	}
	putRecordAAD(o.aad[:], o.log, r)
	plain, err := open(o.aead, r.Payload, o.aad[:])
	if err != nil {
		return err
	}
	if len(plain) < lengthsSize {
		return ErrForged
	}
	subject, header := binary.LittleEndian.Uint32(plain), binary.LittleEndian.Uint32(plain[4:])
	plain = plain[lengthsSize:]
	if uint64(subject)+uint64(header) > uint64(len(plain)) {
		return ErrForged
	}
	r.Subject = plain[:subject:subject]
	plain = plain[subject:]
	r.Header = plain[:header:header]
	r.Payload = plain[header:]
	return nil
}
