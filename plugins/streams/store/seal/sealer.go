package seal

import (
	"crypto/cipher"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"sync"

	"github.com/trellismq/trellis/sdk/storage"
)

// Sealer encrypts and decrypts the data of one store. It is safe for concurrent use.
//
// A sealed value consists of the cipher (1 byte), generation (2 bytes), nonce, and ciphertext with its tag. The
// additional authenticated data is the log, sequence and time of a record, or the hashed key and revision of a
// document.
type Sealer struct {
	secrets envelope
	cipher  Cipher
	hashKey []byte // HMAC key for document keys

	mu    sync.RWMutex
	aeads map[keyID]cipher.AEAD
}

// keyID identifies a derived key. One key covers sequencesPerKey sequences of one log, or as many revisions of one
// document. This keeps random 12-byte nonces from colliding, even if data is written again.
type keyID struct {
	generation uint16
	cipher     Cipher
	document   bool
	log        storage.LogID // or the first bytes of a document's hashed key
	block      uint64
}

const (
	sequencesPerKey = 1 << 22
	maxCachedKeys   = 1 << 14 // most derived keys in the cache
)

// forRecord returns the key ID for a record.
func (id keyID) forRecord(log storage.LogID, seq uint64) keyID {
	id.log = log
	id.block = seq / sequencesPerKey
	return id
}

// forDocument returns the key ID for a document whose key is already hashed.
func (id keyID) forDocument(d *storage.Document) keyID {
	id.document = true
	id.block = d.Revision / sequencesPerKey
	copy(id.log[:], d.Key)
	return id
}

// Sizes in bytes of the fixed parts of a sealed value.
const (
	headerSize = 3
	nonceSize  = 12
	tagSize    = 16
)

// putHeader writes the cipher and generation at the start of a sealed value.
func (id keyID) putHeader(sealed []byte) {
	sealed[0] = byte(id.cipher)
	binary.LittleEndian.PutUint16(sealed[1:], id.generation)
}

func newSealer(secrets envelope, c Cipher) *Sealer {
	hash := hmac.New(sha256.New, secrets[1:1+secretSize])
	hash.Write([]byte("trellis document keys"))
	return &Sealer{secrets: secrets, cipher: c, hashKey: hash.Sum(nil), aeads: make(map[keyID]cipher.AEAD)}
}

// aead returns the AEAD for a derived key, from the cache if possible.
func (s *Sealer) aead(id keyID) (cipher.AEAD, error) {
	s.mu.RLock()
	a := s.aeads[id]
	s.mu.RUnlock()
	if a != nil {
		return a, nil
	}
	if id.generation == 0 || int(id.generation) > s.secrets.generations() {
		return nil, fmt.Errorf("%w: generation %d", ErrForged, id.generation)
	}
	purpose := "trellis records"
	if id.document {
		purpose = "trellis documents"
	}
	secret := s.secrets[1+int(id.generation-1)*secretSize:][:secretSize]
	key, err := derive(secret, purpose, id.log[:], id.block)
	if err != nil {
		return nil, err
	}
	a, err = id.cipher.aead(key)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrForged, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.aeads) >= maxCachedKeys {
		clear(s.aeads)
	}
	s.aeads[id] = a
	return a, nil
}

// current returns the generation and cipher for new data.
func (s *Sealer) current() keyID {
	return keyID{generation: uint16(s.secrets.generations()), cipher: s.cipher}
}

// parseHeader reads the cipher and generation of a sealed value.
func parseHeader(sealed []byte) (keyID, error) {
	if len(sealed) < headerSize {
		return keyID{}, ErrForged
	}
	return keyID{cipher: Cipher(sealed[0]), generation: binary.LittleEndian.Uint16(sealed[1:])}, nil
}

// open decrypts in place.
func open(aead cipher.AEAD, sealed, aad []byte) ([]byte, error) {
	rest := sealed[headerSize:]
	if len(rest) < nonceSize+tagSize {
		return nil, ErrForged
	}
	nonce, text := rest[:nonceSize], rest[nonceSize:]
	plain, err := aead.Open(text[:0], nonce, text, aad)
	if err != nil {
		return nil, ErrForged
	}
	return plain, nil
}

// Ops returns a copy of ops with records and documents sealed and checksummed. It does not modify ops.
func (s *Sealer) Ops(ops []storage.Op) ([]storage.Op, error) {
	sealed := slices.Clone(ops)
	for i := range sealed {
		op := &sealed[i]
		var err error
		switch op.Kind {
		case storage.Create, storage.Relabel:
			op.Label = ""
		case storage.Append, storage.Repair:
			op.Compress = false // ciphertext does not compress
			op.Records, err = s.sealRecords(op.Log, op.Records)
		case storage.Put:
			op.Document, err = s.sealDocument(&op.Document)
		case storage.Delete:
			op.Document.Key = s.deletionKey(op.Document.Key)
		}
		if err != nil {
			return nil, err
		}
	}
	return sealed, nil
}
