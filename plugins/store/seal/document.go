package seal

import (
	"bytes"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"

	"github.com/trellismq/trellis/sdk/storage"
)

// Key is the key under which a document is stored: a keyed hash, so that it tells nothing and is found again.
func (s *Sealer) Key(key []byte) []byte {
	hash := hmac.New(sha256.New, s.hash)
	hash.Write(key)
	return hash.Sum(nil)
}

// storedPrefix begins the keys that [Stored] makes.
const storedPrefix = "trellis.seal/"

// Stored is the key that deletes a document of which only the hash is known, because it cannot be opened.
func Stored(hash []byte) []byte { return append([]byte(storedPrefix), hash...) }

// deleted is the stored key of a document that is to be deleted.
func (s *Sealer) deleted(key []byte) []byte {
	if hash, ok := bytes.CutPrefix(key, []byte(storedPrefix)); ok {
		return hash
	}
	return s.Key(key)
}

// document seals a document; its key goes into the value.
func (s *Sealer) document(d *storage.Document) (storage.Document, error) {
	out := storage.Document{Key: s.Key(d.Key), Revision: d.Revision}
	name := s.current().ofDocument(&out)
	aead, err := s.aead(name)
	if err != nil {
		return out, err
	}
	out.Value = make([]byte, headSize+nonceSize, headSize+nonceSize+2+len(d.Key)+len(d.Value)+tagSize)
	name.write(out.Value)
	nonce := out.Value[headSize:]
	rand.Read(nonce) // never fails
	plain := binary.LittleEndian.AppendUint16(out.Value, uint16(len(d.Key)))
	plain = append(append(plain, d.Key...), d.Value...)[len(out.Value):]
	out.Value = out.Value[:len(out.Value)+len(aead.Seal(plain[:0], nonce, plain, boundDocument(&out)))]
	out.Sum = storage.DocumentSum(&out)
	return out, nil
}

func boundDocument(d *storage.Document) []byte {
	return binary.LittleEndian.AppendUint64(d.Key[:len(d.Key):len(d.Key)], d.Revision)
}

// Document opens a document, with the key it was written under.
func (s *Sealer) Document(d *storage.Document) error {
	name, err := named(d.Value)
	if err != nil {
		return err
	}
	if len(d.Key) != sha256.Size {
		return ErrForged
	}
	aead, err := s.aead(name.ofDocument(d))
	if err != nil {
		return err
	}
	plain, err := open(aead, d.Value, boundDocument(d))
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

// DocumentOverhead is what sealing adds to a document's value at most, in bytes: its key is in there.
const DocumentOverhead = headSize + nonceSize + 2 + storage.MaxKey + tagSize
