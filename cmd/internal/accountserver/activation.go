package accountserver

import (
	"cmp"
	"errors"
	"net/http"
	"os"
	"regexp"
	"sync"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/jwtread"
)

// activationHash matches the name of an activation token: a SHA-256 sum in base32.
var activationHash = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Z2-7]{52}====$`)
})

// activation serves an activation token.
func (s *Server) activation(w http.ResponseWriter, r *http.Request) error {
	none := &httpError{http.StatusNotFound, "no matching activation JWT", nil}
	hash := r.PathValue("hash")
	if s.store.nsc || !activationHash().MatchString(hash) {
		return none
	}
	text, err := readJWT(s.store.file(hash))
	if errors.Is(err, os.ErrNotExist) {
		return none
	}
	var claims *jwt.ActivationClaims
	if err == nil {
		claims, err = jwtread.Activation(text, s.operatorKeys())
	}
	if err != nil {
		return &httpError{http.StatusInternalServerError, "error loading JWT", err}
	}
	if queryFlag(r, "notify") {
		if err := s.publishActivation(claims, hash, text); err != nil {
			return &httpError{http.StatusInternalServerError, "error sending notification of change", err}
		}
	}
	var expires time.Time
	if claims.Expires != 0 {
		expires = time.Unix(claims.Expires, 0)
	}
	return serveJWT(w, r, claims.ID, text, expires)
}

// postActivation stores an activation token.
func (s *Server) postActivation(w http.ResponseWriter, r *http.Request) error {
	text, err := s.readPosted(w, r)
	if err != nil {
		return err
	}
	claims, hash, err := s.admitActivation(text)
	if err != nil {
		return err
	}
	if err := writeFile(s.store.file(hash), text); err != nil {
		return &httpError{http.StatusInternalServerError, "error saving activation JWT", err}
	}
	if err := s.publishActivation(claims, hash, text); err != nil {
		return &httpError{http.StatusInternalServerError, "error sending notification of change", err}
	}
	s.log.Noticef("Updated the activation of %q by %s for %s", claims.ImportSubject, claims.Issuer, claims.Subject)
	return nil
}

// admitActivation validates an activation token and returns the hash that names it.
func (s *Server) admitActivation(text string) (*jwt.ActivationClaims, string, error) {
	claims, err := jwtread.Activation(text, s.operatorKeys())
	bad := func(text string) (*jwt.ActivationClaims, string, error) {
		return nil, "", &httpError{http.StatusBadRequest, text, err}
	}
	switch {
	case err != nil:
		return bad("bad activation JWT in request")
	case !nkeys.IsValidOperatorID(claims.Issuer) && !nkeys.IsValidAccountID(claims.Issuer):
		return bad("bad activation JWT Issuer in request")
	case !nkeys.IsValidAccountID(claims.Subject):
		return bad("bad activation JWT Subject in request")
	case !s.mayActivate(claims, text):
		return bad("untrusted activation JWT Issuer in request")
	}
	if err := validate(claims); err != nil {
		return nil, "", err
	}
	hash, err := claims.HashID()
	if err != nil {
		return bad("bad activation hash in request")
	}
	return claims, hash, nil
}

// mayActivate reports whether an activation was signed by a trusted operator, a stored account or one of its signing
// keys. Accepting any issuer would let anyone fill the disk.
func (s *Server) mayActivate(claims *jwt.ActivationClaims, text string) bool {
	if nkeys.IsValidOperatorID(claims.Issuer) {
		return s.trusted(claims.Issuer)
	}
	exporter := s.store.load(exporterOf(claims))
	if exporter == nil {
		return false
	}
	public := exporter.publicKey(claims.Issuer)
	return public != "" && jwtread.Verify(text, public) == nil
}

// exporterOf returns the account whose export a token activates.
func exporterOf(claims *jwt.ActivationClaims) string {
	return cmp.Or(claims.IssuerAccount, claims.Issuer)
}
