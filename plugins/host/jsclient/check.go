package jsclient

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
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

// Check is what a signature covers. A client that copies the signature can only repeat the request that it has seen.
type Check struct {
	Account, Subject string
	Body             []byte
}

// SignCheck is CheckProof for a request that another server may answer. It returns "" if the server cannot sign.
func SignCheck(server Signer, c Check) string {
	signature, err := server.Sign(c.signedText())
	if err != nil {
		return ""
	}
	return server.ID() + " " + hex.EncodeToString(signature)
}

// IsSignedCheck reports whether a value comes from SignCheck, on a server whose ID isKnown accepts.
func IsSignedCheck(value string, c Check, isKnown func(id string) bool) bool {
	id, encoded, _ := strings.Cut(value, " ")
	if !isKnown(id) {
		return false
	}
	key, err := nkeys.FromPublicKey(id)
	if err != nil {
		return false
	}
	signature, err := hex.DecodeString(encoded)
	return err == nil && key.Verify(c.signedText(), signature) == nil
}

// signedText differs from all else that a server signs.
func (c Check) signedText() []byte {
	return fmt.Appendf(nil, "%s %q %q %s", CheckHeader, c.Account, c.Subject, c.Body)
}
