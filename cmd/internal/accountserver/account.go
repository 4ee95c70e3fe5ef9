package accountserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/jwtread"
)

// account serves the JWT of an account.
func (s *Server) account(w http.ResponseWriter, r *http.Request) error {
	if r.URL.Query().Has("jti") {
		return &httpError{http.StatusNotImplemented, "lookup by jti is no longer supported", nil}
	}
	key := r.PathValue("key")
	d := s.store.load(key)
	if d == nil && s.system != nil && s.system.key == key {
		d = s.system
	}
	if d == nil {
		return &httpError{http.StatusNotFound, "no matching account JWT", nil}
	}
	if queryFlag(r, "check") && d.expired(time.Now()) {
		return &httpError{http.StatusNotFound, "the account JWT has expired", nil}
	}
	if queryFlag(r, "notify") {
		if err := s.publishUpdate(d); err != nil {
			return &httpError{http.StatusInternalServerError, "error sending notification of change", err}
		}
	}
	return serveJWT(w, r, d.id, d.text, d.expires)
}

// serveJWT serves a JWT in the form that the query asks for.
func serveJWT(w http.ResponseWriter, r *http.Request, id, text string, expires time.Time) error {
	switch {
	case queryFlag(r, "text"):
		return reply(w, plainText, text)
	case queryFlag(r, "decode"):
		readable, err := render(text)
		if err != nil {
			return err
		}
		return reply(w, plainText, readable)
	}
	return serveCacheable(w, r, id, text, expires)
}

// postAccount stores the JWT of an account.
func (s *Server) postAccount(w http.ResponseWriter, r *http.Request) error {
	text, err := s.readPosted(w, r)
	if err != nil {
		return err
	}
	d, err := s.admit(r.Context(), r.PathValue("key"), text)
	if err != nil {
		return err
	}
	if d.pending != "" {
		w.Header().Set("Content-Type", plainText)
		w.WriteHeader(http.StatusAccepted)
		_, _ = io.WriteString(w, d.pending) // fails only if the client has disconnected
		return nil
	}
	switch err := s.store.post(d.document); {
	case errors.Is(err, errOlder):
		return &httpError{http.StatusConflict, errOlder.Error(), nil}
	case err != nil:
		return &httpError{http.StatusInternalServerError, "error saving JWT", err}
	}
	if err := s.publishUpdate(d.document); err != nil {
		return &httpError{http.StatusInternalServerError, "error sending notification of change", err}
	}
	s.log.Noticef("Updated the JWT of account %s to %s", d.key, d.id)
	return nil
}

// readPosted reads the JWT in a request. It fails if the server does not accept JWTs.
func (s *Server) readPosted(w http.ResponseWriter, r *http.Request) (string, error) {
	why := ""
	switch {
	case s.store.readOnly:
		why = "the store is read-only"
	case s.operator.Load() == nil:
		why = "cannot accept JWTs without an operator"
	}
	if why != "" {
		w.Header().Set("Allow", http.MethodGet)
		return "", &httpError{http.StatusMethodNotAllowed, why, nil}
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, jwt.MaxTokenSize))
	var long *http.MaxBytesError
	switch {
	case errors.As(err, &long):
		return "", &httpError{http.StatusRequestEntityTooLarge, errTooLarge.Error(), nil}
	case err != nil:
		return "", &httpError{http.StatusBadRequest, "bad JWT in request", err}
	}
	return string(body), nil
}

// submission is a JWT that may be stored, or the signing service's message if signing is pending.
type submission struct {
	*document
	pending string
}

// admit validates a JWT that was posted for an account.
func (s *Server) admit(ctx context.Context, key, text string) (submission, error) {
	claims, d, err := decode(text, s.operatorKeys())
	bad := func(text string) (submission, error) {
		return submission{}, &httpError{http.StatusBadRequest, text, err}
	}
	switch {
	case err != nil:
		return bad("bad JWT in request")
	case d.key != key:
		return bad("pub keys don't match")
	case !nkeys.IsValidAccountID(d.issuer) && !nkeys.IsValidOperatorID(d.issuer):
		return bad("bad JWT Issuer in request")
	case !nkeys.IsValidAccountID(d.key):
		return bad("bad JWT Subject in request")
	}
	if !s.trusted(d.issuer) {
		self := s.selfSigned(d)
		switch {
		case self && s.options.Signing.Subject != "":
			return s.sign(ctx, d)
		case self:
			return bad("Signing service not enabled")
		case !nkeys.IsValidOperatorID(d.issuer):
			return bad("Bad JWT Issuer in request")
		}
		return bad("untrusted issuer in request")
	}
	return submission{document: d}, validate(claims)
}

// selfSigned reports whether a JWT was signed by the account's own key, or by a signing key that both the stored and
// the new JWT list. Only the own key of the stored JWT may ask for a rotation.
func (s *Server) selfSigned(d *document) bool {
	before := s.store.loadLast(d.key)
	var public string
	switch {
	case before == nil && d.issuer == d.key:
		public = d.publicKey(d.issuer)
	case before == nil: // anybody could claim that a key has replaced the account's first one
	case d.issuer == jwtread.ID(before.principal):
		public = before.principal
	case d.principal == before.principal && d.signers.Has(d.issuer) && s.store.load(d.key) != nil:
		public = before.signers[d.issuer]
	}
	return public != "" && jwtread.Verify(d.text, public) == nil
}

// sign asks the signing service to sign a JWT on behalf of the operator.
func (s *Server) sign(ctx context.Context, d *document) (submission, error) {
	answer, err := s.requestSignature(ctx, d.text)
	if err != nil {
		return submission{}, &httpError{http.StatusInternalServerError, "error signing JWT", err}
	}
	claims, signed, err := decode(answer, s.operatorKeys())
	if err != nil {
		return submission{pending: answer}, nil
	}
	if signed.key != d.key || !s.trusted(signed.issuer) {
		return submission{}, &httpError{
			http.StatusInternalServerError,
			"error signing JWT",
			fmt.Errorf("the service returned a JWT of %s signed by %s", signed.key, signed.issuer),
		}
	}
	return submission{document: signed}, validate(claims)
}

// validate checks claims, including their times.
func validate(claims jwt.Claims) error {
	issues := jwt.CreateValidationResults()
	claims.Validate(issues)
	if !issues.IsBlocking(true) {
		return nil
	}
	lines := []string{"The JWT was not stored because it is invalid:"}
	for _, issue := range issues.Issues {
		lines = append(lines, "\t - "+issue.Description)
	}
	return &httpError{http.StatusBadRequest, strings.Join(lines, "\n"), nil}
}
