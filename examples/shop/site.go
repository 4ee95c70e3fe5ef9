package main

import (
	"database/sql"
	"embed"
	"encoding/json"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"regexp"
)

//go:embed page/index.html page/shop.js
var page embed.FS

// cookieName is the token_cookie of shop.conf.
const cookieName = "session"

var validName = regexp.MustCompile(`^\pL[\pL\pM\pN .'-]{0,39}$`)

// site serves the page and signs customers up. The page sends its orders to the broker.
type site struct {
	customers *customers
	api       string
}

func newSite(c *customers, b *billing, api string) http.Handler {
	s := &site{customers: c, api: api}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", s.servePage)
	mux.HandleFunc("GET /shop.js", serveFile("page/shop.js"))
	mux.HandleFunc("POST /session", s.signUp)
	mux.HandleFunc("GET /session", s.describe)
	mux.HandleFunc("DELETE /session", s.leave)
	mux.Handle("POST /orders", b)
	return http.NewCrossOriginProtection().Handler(mux)
}

func serveFile(name string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { http.ServeFileFS(w, r, page, name) }
}

// servePage first moves a browser from localhost to the API's name for this machine. To a browser the two names are
// different sites, so it would not send the cookie of one to the other.
func (s *site) servePage(w http.ResponseWriter, r *http.Request) {
	host, port, _ := net.SplitHostPort(r.Host) // both are empty without a port
	broker, err := url.Parse(s.api)
	if err == nil && host == "localhost" && net.ParseIP(broker.Hostname()).IsLoopback() {
		http.Redirect(w, r, "//"+net.JoinHostPort(broker.Hostname(), port)+"/", http.StatusTemporaryRedirect)
		return
	}
	serveFile("page/index.html")(w, r)
}

func (s *site) signUp(w http.ResponseWriter, r *http.Request) {
	name := r.PostFormValue("name")
	if !validName.MatchString(name) {
		http.Error(w, "A name starts with a letter, and has up to 40 letters, digits or spaces.", http.StatusBadRequest)
		return
	}
	token, err := s.customers.add(r.Context(), name)
	if err != nil {
		fail(w, err)
		return
	}
	// Cookies ignore ports, so the browser sends this one to the broker too.
	http.SetCookie(w, &http.Cookie{Name: cookieName, Value: token, HttpOnly: true, SameSite: http.SameSiteStrictMode})
	w.WriteHeader(http.StatusCreated)
}

// describe tells the page who is signed in, and where the broker is.
func (s *site) describe(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Cache-Control", "no-store")
	name, err := s.customers.name(r.Context(), tokenOf(r))
	switch {
	case errors.Is(err, sql.ErrNoRows):
		http.Error(w, "Please sign up.", http.StatusUnauthorized)
	case err != nil:
		fail(w, err)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(map[string]string{"name": name, "api": s.api}) // fails if the browser has left
	}
}

func (s *site) leave(w http.ResponseWriter, r *http.Request) {
	if err := s.customers.remove(r.Context(), tokenOf(r)); err != nil {
		fail(w, err)
		return
	}
	http.SetCookie(w, &http.Cookie{Name: cookieName, MaxAge: -1})
	w.WriteHeader(http.StatusNoContent)
}

func tokenOf(r *http.Request) string {
	cookie, err := r.Cookie(cookieName)
	if err != nil {
		return ""
	}
	return cookie.Value
}

func fail(w http.ResponseWriter, err error) {
	slog.Error("A request has failed", "error", err)
	http.Error(w, "The shop is not available. Please try again.", http.StatusServiceUnavailable)
}
