package realm

import (
	"testing"

	"github.com/nats-io/nkeys"
)

// Kind says which algorithms the keys of a realm have.
type Kind string

// The kinds.
const (
	Ed25519 Kind = "ed25519"
	// PostQuantum has only the keys that nsc makes by default.
	PostQuantum Kind = "post-quantum"
	// Mixed has a post-quantum operator. Its accounts and users take turns at all algorithms.
	Mixed Kind = "mixed"
)

// Kinds lists them.
var Kinds = []Kind{Ed25519, PostQuantum, Mixed}

// KindVariable is the environment variable that names the kind which [New] makes. The default is Ed25519.
const KindVariable = "TRELLIS_TEST_KEYS"

// Key is a key pair with its public half.
type Key struct {
	nkeys.KeyPair
	// Public is the ID by which JWTs and subjects name the key, and Full the public key. They differ only if the key
	// is post-quantum.
	Public, Full string
}

// NewKey makes a key pair, such as NewKey(tb, nkeys.CreateUser).
func NewKey(tb testing.TB, create func() (nkeys.KeyPair, error)) Key {
	tb.Helper()
	pair, err := create()
	if err != nil {
		tb.Fatal(err)
	}
	id, err := pair.ID()
	if err != nil {
		tb.Fatal(err)
	}
	full, err := pair.PublicKey()
	if err != nil {
		tb.Fatal(err)
	}
	return Key{pair, id, full}
}

// NewKeyOf makes a key pair of an algorithm.
func NewKeyOf(tb testing.TB, role nkeys.PrefixByte, algorithm nkeys.Alg) Key {
	tb.Helper()
	return NewKey(tb, func() (nkeys.KeyPair, error) { return nkeys.CreatePairWithAlg(role, algorithm) })
}

// NewKey makes a key pair of the realm's kind.
func (r *Realm) NewKey(role nkeys.PrefixByte) Key {
	r.tb.Helper()
	var turns []nkeys.Alg
	switch {
	case r.kind == Ed25519:
		turns = []nkeys.Alg{nkeys.AlgEd25519}
	case r.kind == PostQuantum:
		turns = []nkeys.Alg{nkeys.AlgMLDSA44}
	case r.kind == Mixed && role == nkeys.PrefixByteOperator:
		turns = []nkeys.Alg{nkeys.AlgMLDSA87, nkeys.AlgMLDSA65}
	case r.kind == Mixed:
		turns = []nkeys.Alg{nkeys.AlgEd25519, nkeys.AlgMLDSA87, nkeys.AlgMLDSA44, nkeys.AlgEd25519, nkeys.AlgMLDSA65}
	default:
		r.tb.Fatalf("the kind of keys is %q, want one of %v", r.kind, Kinds)
	}
	turn := int(r.made[role].Add(1)) - 1
	return NewKeyOf(r.tb, role, turns[turn%len(turns)])
}

// SignNonce signs as a client does.
func (k Key) SignNonce(nonce []byte) ([]byte, error) {
	if k.Algorithm().IsPostQuantum() {
		return k.SignWithContext(nonce, nkeys.ContextClientAuthNonceV1)
	}
	return k.Sign(nonce)
}
