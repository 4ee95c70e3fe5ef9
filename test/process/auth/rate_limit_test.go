//go:build integration

package auth

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

func TestRateLimitOfAUserDelaysNoNamesakeInAnotherAccount(t *testing.T) {
	t.Parallel()
	var isLimited, isRemoved atomic.Bool
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var login struct{ Token string }
		_ = json.NewDecoder(r.Body).Decode(&login)
		switch {
		case login.Token == "A" && r.Header.Get("Trellis-Recheck") != "":
			w.Header().Set("Retry-After", "300")
			w.WriteHeader(http.StatusTooManyRequests)
			isLimited.Store(true)
		case isRemoved.Load():
			w.WriteHeader(http.StatusUnauthorized)
		default:
			fmt.Fprintf(w, `{"user": "admin", "account": %q}`, login.Token)
		}
	}))
	t.Cleanup(service.Close)
	s := startProgram(t, fmt.Sprintf(
		"accounts { A {}, B {} }\nauth: [{ driver: http, recheck: 1s, config { url: %q } }]", service.URL))
	accepted(t, s, `"auth_token":"A"`)
	await(t, "the rate limit", isLimited.Load)
	namesake := accepted(t, s, `"auth_token":"B"`)
	isRemoved.Store(true)
	namesake.ExpectFatal(notAuthorized)
}
