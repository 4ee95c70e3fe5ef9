package httpapi

import (
	"net/http"

	"github.com/trellismq/trellis/sdk/option"
)

var (
	userCookie  = cookieOption("user_cookie", "a user name")
	passCookie  = cookieOption("pass_cookie", "a password")
	tokenCookie = cookieOption("token_cookie", "a token")
	jwtCookie   = cookieOption("jwt_cookie", "a bearer JWT")
)

var errCookieWithoutOrigin = failure(http.StatusUnauthorized,
	"a cookie counts only if Origin or Referer names a page in allowed_origins; send Authorization instead")

func cookieOption(name, content string) *option.Of[string] {
	return option.Text(name).Check(checkCookieName).Doc("Cookie that holds " + content + ".")
}

func checkCookieName(n *option.Node, name string) {
	if name != "" && !isToken(name) {
		n.Errorf("%s must be the name of a cookie, got %q", n.Key, name)
	}
}

// cookieNames names the cookies that hold credentials. An empty name is not read.
type cookieNames struct{ user, password, token, jwt string }

func cookieNamesOf(s *option.Settings) cookieNames {
	return cookieNames{
		user: userCookie.Get(s), password: passCookie.Get(s), token: tokenCookie.Get(s), jwt: jwtCookie.Get(s),
	}
}

// read takes the last cookie of each name, as the WebSocket port does.
func (names cookieNames) read(r *http.Request) credentials {
	value := func(name string) string {
		all := r.CookiesNamed(name)
		if len(all) == 0 {
			return ""
		}
		return all[len(all)-1].Value
	}
	return credentials{
		user: value(names.user), password: value(names.password), token: value(names.token), jwt: value(names.jwt),
	}
}

// credentials returns those of the Authorization header, or else those of the cookies.
func (c *call) credentials() (credentials, error) {
	if c.r.Header.Get("Authorization") != "" {
		return credentialsOf(c.r)
	}
	found := c.settings.cookies.read(c.r)
	if found != (credentials{}) && c.source != allowedPage {
		return credentials{}, errCookieWithoutOrigin
	}
	return found, nil
}

// challenges returns the values of WWW-Authenticate. Basic would open the browser's password dialog over a page whose
// cookie has expired.
func (c *call) challenges() []string {
	const basic, bearer = `Basic realm="Trellis", charset="UTF-8"`, `Bearer realm="Trellis"`
	usesCookies := c.settings.cookies != cookieNames{}
	if usesCookies && c.source == allowedPage {
		return []string{bearer}
	}
	return []string{basic, bearer}
}
