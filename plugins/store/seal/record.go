package seal

import (
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"

	"github.com/trellismq/trellis/sdk/storage"
)

// partsSize is the size of the lengths of subject and header, which stand before them.
const partsSize = 8

// RecordOverhead is what sealing adds to a record, in bytes, with every cipher.
const RecordOverhead = headSize + nonceSize + partsSize + tagSize

// boundSize is the size of what a record's ciphertext is bound to besides its content.
const boundSize = 32

// bind writes that.
func bind(dst []byte, log storage.LogID, r *storage.Record) {
	copy(dst, log[:])
	binary.LittleEndian.PutUint64(dst[16:], r.Seq)
	binary.LittleEndian.PutUint64(dst[24:], uint64(r.Time))
}

// records seals the records of one operation. They share one piece of memory, and are encrypted where they lie in it.
func (s *Sealer) records(log storage.LogID, records []storage.Record) ([]storage.Record, error) {
	size := 0
	for i := range records {
		size += records[i].Size() + RecordOverhead
	}
	room := make([]byte, size+len(records)*nonceSize+boundSize)
	nonces, bound := room[size:len(room)-boundSize], room[len(room)-boundSize:]
	rand.Read(nonces) // never fails
	out := make([]storage.Record, len(records))
	var name keyName
	var aead cipher.AEAD
	for i := range records {
		r := &records[i]
		if next := s.current().of(log, r.Seq); next != name {
			var err error
			aead, err = s.aead(next)
			if err != nil {
				return nil, err
			}
			name = next
		}
		sealed := room[: r.Size()+RecordOverhead : r.Size()+RecordOverhead]
		room = room[len(sealed):]
		name.write(sealed)
		nonce := sealed[headSize:][:nonceSize]
		copy(nonce, nonces[i*nonceSize:])
		plain := sealed[headSize+nonceSize:][:partsSize]
		binary.LittleEndian.PutUint32(plain, uint32(len(r.Subject)))
		binary.LittleEndian.PutUint32(plain[4:], uint32(len(r.Header)))
		plain = append(append(append(plain, r.Subject...), r.Header...), r.Payload...)
		bind(bound, log, r)
		aead.Seal(plain[:0], nonce, plain, bound)
		out[i] = storage.Record{Seq: r.Seq, Time: r.Time, Payload: sealed}
		out[i].Sum = storage.RecordSum(&out[i])
	}
	return out, nil
}

// Opener opens the records of one log, one after the other. It is not safe for concurrent use.
type Opener struct {
	sealer *Sealer
	log    storage.LogID
	name   keyName
	aead   cipher.AEAD // of that name
	bound  [boundSize]byte
}

// Opener is for a page of a log.
func (s *Sealer) Opener(log storage.LogID) *Opener { return &Opener{sealer: s, log: log} }

// Record opens a record in place, in the memory of its payload. Its sum stays that of what is stored.
func (o *Opener) Record(r *storage.Record) error {
	name, err := named(r.Payload)
	if err != nil {
		return err
	}
	name = name.of(o.log, r.Seq)
	if name != o.name || o.aead == nil {
		o.aead, err = o.sealer.aead(name)
		if err != nil {
			return err
		}
		o.name = name
	}
	bind(o.bound[:], o.log, r)
	plain, err := open(o.aead, r.Payload, o.bound[:])
	if err != nil {
		return err
	}
	if len(plain) < partsSize {
		return ErrForged
	}
	subject, header := binary.LittleEndian.Uint32(plain), binary.LittleEndian.Uint32(plain[4:])
	plain = plain[partsSize:]
	if uint64(subject)+uint64(header) > uint64(len(plain)) {
		return ErrForged
	}
	r.Subject = plain[:subject:subject]
	plain = plain[subject:]
	r.Header = plain[:header:header]
	r.Payload = plain[header:]
	return nil
}
