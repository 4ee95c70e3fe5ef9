package jsclient

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
)

// CheckHeader marks a request with which the server checks on a stream or a consumer for itself. If the request
// changes nothing, Trellis neither counts nor audits it. The header counts only if a module's own connection has sent
// it, or if its value is [CheckProof].
const CheckHeader = "Trellis-Check"

var checkKey = []byte(rand.Text())

// CheckProof returns the value that shows that this process has made a request. A request that has come over a route
// looks like one of the server's own otherwise. Subscribers can see the value, so it holds for one subject only.
func CheckProof(subject string) string {
	mac := hmac.New(sha256.New, checkKey)
	mac.Write([]byte(subject))
	return hex.EncodeToString(mac.Sum(nil)[:16])
}
