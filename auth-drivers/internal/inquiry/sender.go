package inquiry

import (
	"errors"
	"slices"
	"sync"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/algorithm"
	"github.com/trellismq/trellis/sdk/host"
)

// ErrNeedsMLDSA means that no allowed algorithm can sign the requests to a service.
var ErrNeedsMLDSA = errors.New("an auth callout with an X-Wing xkey needs an ML-DSA algorithm in allowed_algorithms")

// sender is the server as a service sees it, with the keys of one request.
type sender struct {
	host   host.Host
	server host.Server

	sign         func(*jwt.AuthorizationRequestClaims) (string, error)
	seal, unseal func(data []byte, peer string) ([]byte, error)
}

// newSender uses the server's keys, unless the service needs post-quantum ones.
func (s *Service) newSender(h host.Host) (*sender, error) {
	server, err := h.Server()
	if err != nil {
		return nil, err
	}
	from := &sender{host: h, server: server, seal: h.Seal, unseal: h.Unseal}
	from.sign = from.signAsServer
	signsWith, err := s.requestAlgorithm()
	if err != nil {
		return nil, refuse("%s", capitalised(err))
	}
	if signsWith.IsPostQuantum() {
		key, err := postQuantumKeys[signsWith]()
		if err != nil {
			return nil, err
		}
		from.server.ID = key.id
		from.sign = func(c *jwt.AuthorizationRequestClaims) (string, error) { return c.Encode(key) }
	}
	switch {
	case s.XKey == "":
		from.server.XKey = ""
	case isPostQuantum(s.XKey):
		key, err := postQuantumKeys[nkeys.AlgXWingMLDSA44]()
		if err != nil {
			return nil, err
		}
		from.server.XKey = key.public
		from.seal = key.Seal
		from.unseal = key.Open
	}
	return from, nil
}

func (s *sender) signAsServer(c *jwt.AuthorizationRequestClaims) (string, error) {
	key, err := nkeys.FromPublicKey(s.server.ID)
	if err != nil {
		return "", err
	}
	return c.EncodeWithSigner(key, func(_ string, data []byte) ([]byte, error) { return s.host.Sign(data) })
}

// requestAlgorithm returns the algorithm that signs requests. It is Ed25519 as long as the service may have a library
// that verifies nothing else.
func (s *Service) requestAlgorithm() (nkeys.Alg, error) {
	isClassical := func(user string) bool { return !isPostQuantum(user) }
	mayBeOld := !s.PostQuantum && !isPostQuantum(s.XKey) && slices.ContainsFunc(s.Users, isClassical)
	if mayBeOld && s.Algorithms.Allows(nkeys.AlgEd25519) {
		return nkeys.AlgEd25519, nil
	}
	for _, candidate := range slices.Concat([]nkeys.Alg{nkeys.Algorithm(s.Authority)}, algorithm.PostQuantum) {
		if candidate.IsPostQuantum() && s.Algorithms.Allows(candidate) {
			return candidate, nil
		}
	}
	if isPostQuantum(s.XKey) {
		return nkeys.AlgUnknown, ErrNeedsMLDSA
	}
	return nkeys.AlgEd25519, nil
}

func isPostQuantum(key string) bool { return nkeys.Algorithm(key).IsPostQuantum() }

// ownKey is a key pair of this process.
type ownKey struct {
	nkeys.KeyPair
	id, public string
}

// postQuantumKeys are made at their first use. The server's own keys stay classical, because its ID is a key, and
// other servers verify that key's signatures.
var postQuantumKeys = map[nkeys.Alg]func() (ownKey, error){
	nkeys.AlgMLDSA44:      lazyKey(nkeys.PrefixByteServer, nkeys.AlgMLDSA44),
	nkeys.AlgMLDSA65:      lazyKey(nkeys.PrefixByteServer, nkeys.AlgMLDSA65),
	nkeys.AlgMLDSA87:      lazyKey(nkeys.PrefixByteServer, nkeys.AlgMLDSA87),
	nkeys.AlgXWingMLDSA44: lazyKey(nkeys.PrefixByteCurve, nkeys.AlgXWingMLDSA44),
}

func lazyKey(role nkeys.PrefixByte, of nkeys.Alg) func() (ownKey, error) {
	return sync.OnceValues(func() (ownKey, error) {
		pair, err := nkeys.CreatePairWithAlg(role, of)
		if err != nil {
			return ownKey{}, err
		}
		public, err := pair.PublicKey()
		if err != nil {
			return ownKey{}, err
		}
		id, err := pair.ID()
		return ownKey{pair, id, public}, err
	})
}
