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

// Sealer seals and opens what one store keeps. It is safe for concurrent use.
//
// A sealed value is: cipher (1 byte), generation (2 bytes), nonce, ciphertext with its tag. Bound to it are, for
// a record, log, sequence and time; for a document, its hashed key and revision.
type Sealer struct {
	secrets envelope
	cipher  Cipher
	hash    []byte // key of the hashes of document keys

	mu    sync.RWMutex
	aeads map[keyName]cipher.AEAD
}

// keyName names a derived key. Those of records are of one log and sequencesPerKey sequences, those of documents of
// one key and as many revisions, so that random nonces of 12 bytes do not meet, whatever is written again.
type keyName struct {
	generation uint16
	cipher     Cipher
	document   bool
	log        storage.LogID // or the first bytes of a document's hashed key
	block      uint64
}

const (
	sequencesPerKey = 1 << 22
	keptKeys        = 1 << 14 // derived keys kept ready
)

// of is the name for a record.
func (n keyName) of(log storage.LogID, seq uint64) keyName {
	n.log = log
	n.block = seq / sequencesPerKey
	return n
}

// ofDocument is the name for a document whose key is hashed.
func (n keyName) ofDocument(d *storage.Document) keyName {
	n.document = true
	n.block = d.Revision / sequencesPerKey
	copy(n.log[:], d.Key)
	return n
}

// Sizes of what a sealed value begins and ends with.
const (
	headSize  = 3
	nonceSize = 12
	tagSize   = 16
)

// write writes the head of a sealed value.
func (n keyName) write(sealed []byte) {
	sealed[0] = byte(n.cipher)
	binary.LittleEndian.PutUint16(sealed[1:], n.generation)
}

func newSealer(secrets envelope, c Cipher) *Sealer {
	hash := hmac.New(sha256.New, secrets[1:1+secretSize])
	hash.Write([]byte("trellis document keys"))
	return &Sealer{secrets: secrets, cipher: c, hash: hash.Sum(nil), aeads: make(map[keyName]cipher.AEAD)}
}

// aead returns a derived cipher.
func (s *Sealer) aead(name keyName) (cipher.AEAD, error) {
	s.mu.RLock()
	a := s.aeads[name]
	s.mu.RUnlock()
	if a != nil {
		return a, nil
	}
	if name.generation == 0 || int(name.generation) > s.secrets.generations() {
		return nil, fmt.Errorf("%w: generation %d", ErrForged, name.generation)
	}
	purpose := "trellis records"
	if name.document {
		purpose = "trellis documents"
	}
	secret := s.secrets[1+int(name.generation-1)*secretSize:][:secretSize]
	key, err := derive(secret, purpose, name.log[:], name.block)
	if err != nil {
		return nil, err
	}
	a, err = name.cipher.aead(key)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrForged, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.aeads) >= keptKeys {
		clear(s.aeads)
	}
	s.aeads[name] = a
	return a, nil
}

// current names the key for what is sealed now.
func (s *Sealer) current() keyName {
	return keyName{generation: uint16(s.secrets.generations()), cipher: s.cipher}
}

// named reads which key a sealed value needs.
func named(sealed []byte) (keyName, error) {
	if len(sealed) < headSize {
		return keyName{}, ErrForged
	}
	return keyName{cipher: Cipher(sealed[0]), generation: binary.LittleEndian.Uint16(sealed[1:])}, nil
}

// open decrypts in place.
func open(aead cipher.AEAD, sealed, bound []byte) ([]byte, error) {
	rest := sealed[headSize:]
	if len(rest) < nonceSize+tagSize {
		return nil, ErrForged
	}
	nonce, text := rest[:nonceSize], rest[nonceSize:]
	plain, err := aead.Open(text[:0], nonce, text, bound)
	if err != nil {
		return nil, ErrForged
	}
	return plain, nil
}

// Ops returns operations with everything sealed and summed; the given ones are left as they are.
func (s *Sealer) Ops(ops []storage.Op) ([]storage.Op, error) {
	sealed := slices.Clone(ops)
	for i := range sealed {
		op := &sealed[i]
		var err error
		switch op.Kind {
		case storage.Create:
			op.Label = ""
		case storage.Append, storage.Repair:
			op.Compress = false // nothing would come of it
			op.Records, err = s.records(op.Log, op.Records)
		case storage.Put:
			op.Document, err = s.document(&op.Document)
		case storage.Delete:
			op.Document.Key = s.deleted(op.Document.Key)
		}
		if err != nil {
			return nil, err
		}
	}
	return sealed, nil
}
