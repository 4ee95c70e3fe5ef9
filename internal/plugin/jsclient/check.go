package jsclient

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"strings"

	"github.com/nats-io/nkeys"
)

// CheckHeader marks a request with which the server checks on a stream or a consumer for itself. If the request
// changes nothing, Trellis neither counts nor audits it. The header counts only if a module's own connection has sent
// it, or if its value comes from [CheckProof] or [SignCheck].
const CheckHeader = "Trellis-Check"

var checkKey = []byte(rand.Text())

// CheckProof returns the value that shows that this process has made a request. A request that has come over a route
// looks like one of the server's own otherwise. Subscribers can see the value, so it holds for one subject only.
func CheckProof(subject string) string {
	mac := hmac.New(sha256.New, checkKey)
	mac.Write([]byte(subject))
	return hex.EncodeToString(mac.Sum(nil)[:16])
}

// Signer is a server, whose ID is its public nkey.
type Signer interface {
	ID() string
	Sign(data []byte) ([]byte, error)
}

// SignCheck is CheckProof for a request that another server may answer. It returns "" if the server cannot sign.
func SignCheck(server Signer, subject string) string {
	signature, err := server.Sign(signedText(subject))
	if err != nil {
		return ""
	}
	return server.ID() + " " + hex.EncodeToString(signature)
}

// IsSignedCheck reports whether a value comes from SignCheck, on a server whose ID isKnown accepts.
func IsSignedCheck(value, subject string, isKnown func(id string) bool) bool {
	id, encoded, _ := strings.Cut(value, " ")
	if !isKnown(id) {
		return false
	}
	key, err := nkeys.FromPublicKey(id)
	if err != nil {
		return false
	}
	signature, err := hex.DecodeString(encoded)
	return err == nil && key.Verify(signedText(subject), signature) == nil
}

// signedText differs from all else that a server signs.
func signedText(subject string) []byte { return []byte(CheckHeader + " " + subject) }
