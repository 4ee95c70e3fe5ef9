package seal

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"

	"github.com/trellismq/trellis/sdk/storage"
)

// Key returns the key under which a document is stored. It is a keyed hash, which allows lookups without revealing the
// original key.
func (s *Sealer) Key(key []byte) []byte {
	hash := hmac.New(sha256.New, s.hashKey)
	hash.Write(key)
	return hash.Sum(nil)
}

// storedPrefix is the prefix of the keys that [Stored] returns.
const storedPrefix = "trellis.seal/"

// Stored returns a key that deletes a document by its hash. It is for documents that cannot be decrypted, whose
// original key is unknown.
func Stored(hash []byte) []byte { return append([]byte(storedPrefix), hash...) }

// deletionKey returns the stored key for a Delete operation.
func (s *Sealer) deletionKey(key []byte) []byte {
	if hash, ok := bytes.CutPrefix(key, []byte(storedPrefix)); ok {
		return hash
	}
	return s.Key(key)
}

// sealDocument encrypts a document. The original key becomes part of the encrypted value.
func (s *Sealer) sealDocument(d *storage.Document) (storage.Document, error) {
	out := storage.Document{Key: s.Key(d.Key), Revision: d.Revision}
	id := s.current().forDocument(&out)
	aead, err := s.aead(id)
	if err != nil {
		return out, err
	}
	out.Value = make([]byte, headerSize+nonceSize, headerSize+nonceSize+2+len(d.Key)+len(d.Value)+tagSize)
	id.putHeader(out.Value)
	nonce := out.Value[headerSize:]
	rand.Read(nonce) // never fails
	plain := binary.LittleEndian.AppendUint16(out.Value, uint16(len(d.Key)))
	plain = append(append(plain, d.Key...), d.Value...)[len(out.Value):]
	out.Value = out.Value[:len(out.Value)+len(aead.Seal(plain[:0], nonce, plain, documentAAD(&out)))]
	out.Sum = storage.DocumentSum(&out)
	return out, nil
}

// documentAAD returns the additional authenticated data of a document: its hashed key and its revision.
func documentAAD(d *storage.Document) []byte {
	return binary.LittleEndian.AppendUint64(d.Key[:len(d.Key):len(d.Key)], d.Revision)
}

// Document decrypts a document in place, and restores its original key.
func (s *Sealer) Document(d *storage.Document) error {
	id, err := parseHeader(d.Value)
	if err != nil {
		return err
	}
	if len(d.Key) != sha256.Size {
		return ErrForged
	}
	aead, err := s.aead(id.forDocument(d))
	if err != nil {
		return err
	}
	plain, err := open(aead, d.Value, documentAAD(d))
	if err != nil {
		return err
	}
	if len(plain) < 2 {
		return ErrForged
	}
	size := int(binary.LittleEndian.Uint16(plain))
	plain = plain[2:]
	if size > len(plain) {
		return ErrForged
	}
	key := plain[:size:size]
	if !hmac.Equal(s.Key(key), d.Key) {
		return ErrForged
	}
	d.Key = key
	d.Value = plain[size:]
	return nil
}

// DocumentOverhead is the most bytes that sealing adds to a document's value, including the original key.
const DocumentOverhead = headerSize + nonceSize + 2 + storage.MaxKey + tagSize
