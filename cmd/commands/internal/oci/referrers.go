package oci

import (
	"mime"
	"net/http"
	"regexp"
	"strings"
)

// maxReferrersPage bounds one page of referrers, in bytes.
const maxReferrersPage = 32 << 20

var nextLink = regexp.MustCompile(`(?i)<[^>]*>[^<]*;\s*rel\s*=\s*"?next\b`)

// referrersTransport normalizes the responses of the referrers API. The client library ignores one whose content type
// has parameters, and takes the first link for the next page.
type referrersTransport struct{ http.RoundTripper }

// RoundTrip implements [http.RoundTripper].
func (t referrersTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.RoundTripper.RoundTrip(request)
	if err != nil || !strings.Contains(request.URL.Path, "/referrers/") {
		return response, err
	}
	header := response.Header
	if mediaType, _, err := mime.ParseMediaType(header.Get("Content-Type")); err == nil {
		header.Set("Content-Type", mediaType)
	}
	if links := strings.Join(header.Values("Link"), ","); strings.Contains(links, ";") {
		header.Set("Link", nextLink.FindString(links))
	}
	return response, nil
}
