package accountserver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"
	"github.com/nats-io/nkeys"
)

// account answers with the JWT of an account.
func (s *Server) account(w http.ResponseWriter, r *http.Request) error {
	if r.URL.Query().Has("jti") {
		return &refusal{http.StatusNotImplemented, "lookup by jti is no longer supported", nil}
	}
	key := r.PathValue("key")
	d := s.store.load(key)
	if d == nil && s.system != nil && s.system.key == key {
		d = s.system
	}
	if d == nil {
		return &refusal{http.StatusNotFound, "no matching account JWT", nil}
	}
	if asks(r, "check") && d.ended(time.Now()) {
		return &refusal{http.StatusNotFound, "the account JWT has expired", nil}
	}
	if asks(r, "notify") {
		if err := s.tell(d); err != nil {
			return &refusal{http.StatusInternalServerError, "error sending notification of change", err}
		}
	}
	return serveJWT(w, r, d.id, d.text, d.expires)
}

// serveJWT serves a JWT in the form that the query asks for.
func serveJWT(w http.ResponseWriter, r *http.Request, id, text string, expires time.Time) error {
	switch {
	case asks(r, "text"):
		return reply(w, plainText, text)
	case asks(r, "decode"):
		readable, err := render(text)
		if err != nil {
			return err
		}
		return reply(w, plainText, readable)
	}
	return cached(w, r, id, text, expires)
}

// postAccount takes over the JWT of an account.
func (s *Server) postAccount(w http.ResponseWriter, r *http.Request) error {
	text, err := s.posted(w, r)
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
		_, _ = io.WriteString(w, d.pending) // a client that went away is its own business
		return nil
	}
	if err := s.store.save(d.document); err != nil {
		return &refusal{http.StatusInternalServerError, "error saving JWT", err}
	}
	if err := s.tell(d.document); err != nil {
		return &refusal{http.StatusInternalServerError, "error sending notification of change", err}
	}
	s.log.Noticef("Updated the JWT of account %s to %s", d.key, d.id)
	return nil
}

// posted reads the JWT in a request, if JWTs are taken at all.
func (s *Server) posted(w http.ResponseWriter, r *http.Request) (string, error) {
	why := ""
	switch {
	case s.store.readOnly:
		why = "the store is read-only"
	case s.operator.Load() == nil:
		why = "cannot accept JWTs without an operator"
	}
	if why != "" {
		w.Header().Set("Allow", http.MethodGet)
		return "", &refusal{http.StatusMethodNotAllowed, why, nil}
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, jwt.MaxTokenSize))
	var long *http.MaxBytesError
	switch {
	case errors.As(err, &long):
		return "", &refusal{http.StatusRequestEntityTooLarge, errTooLarge.Error(), nil}
	case err != nil:
		return "", &refusal{http.StatusBadRequest, "bad JWT in request", err}
	}
	return string(body), nil
}

// submission is a JWT that may be stored, or the reason why there is none yet.
type submission struct {
	*document
	pending string
}

// admit holds a JWT that was sent for an account against all rules.
func (s *Server) admit(ctx context.Context, key, text string) (submission, error) {
	claims, d, err := decode(text)
	bad := func(text string) (submission, error) {
		return submission{}, &refusal{http.StatusBadRequest, text, err}
	}
	switch {
	case err != nil:
		return bad("bad JWT in request")
	case d.key != key:
		return bad("pub keys don't match")
	case !nkeys.IsValidPublicAccountKey(d.issuer) && !nkeys.IsValidPublicOperatorKey(d.issuer):
		return bad("bad JWT Issuer in request")
	case !nkeys.IsValidPublicAccountKey(d.key):
		return bad("bad JWT Subject in request")
	}
	if !s.trusted(d.issuer) {
		self := s.selfSigned(d)
		switch {
		case self && s.options.Signing.Subject != "":
			return s.sign(ctx, d)
		case self:
			return bad("Signing service not enabled")
		case !nkeys.IsValidPublicOperatorKey(d.issuer):
			return bad("Bad JWT Issuer in request")
		}
		return bad("untrusted issuer in request")
	}
	return submission{document: d}, valid(claims)
}

// selfSigned reports whether the account itself signed a JWT, with its own key or with
// one that is its signing key by the JWT that is stored as well as by the new one.
func (s *Server) selfSigned(d *document) bool {
	if d.issuer == d.key {
		return true
	}
	before := s.store.load(d.key)
	return before != nil && slices.Contains(before.signers, d.issuer) && slices.Contains(d.signers, d.issuer)
}

// sign has a service sign a JWT in the name of the operator.
func (s *Server) sign(ctx context.Context, d *document) (submission, error) {
	answer, err := s.askSigner(ctx, d.text)
	if err != nil {
		return submission{}, &refusal{http.StatusInternalServerError, "error signing JWT", err}
	}
	claims, signed, err := decode(answer)
	if err != nil {
		return submission{pending: answer}, nil
	}
	if signed.key != d.key || !s.trusted(signed.issuer) {
		return submission{}, &refusal{http.StatusInternalServerError, "error signing JWT", fmt.Errorf("the service returned a JWT of %s signed by %s", signed.key, signed.issuer)}
	}
	return submission{document: signed}, valid(claims)
}

// valid holds claims against the rules that JWTs have for themselves.
func valid(claims jwt.Claims) error {
	issues := jwt.CreateValidationResults()
	claims.Validate(issues)
	if !issues.IsBlocking(true) {
		return nil
	}
	lines := []string{"The JWT was not stored because it is invalid:"}
	for _, issue := range issues.Issues {
		lines = append(lines, "\t - "+issue.Description)
	}
	return &refusal{http.StatusBadRequest, strings.Join(lines, "\n"), nil}
}
