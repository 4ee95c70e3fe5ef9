//go:build integration

package registry

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"testing"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
)

// frontRegistry starts a proxy of the registry that answers the referrers API itself, and returns its address.
func (w *workspace) frontRegistry(registry string, hiddenTag string, referrers http.HandlerFunc) string {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: registry})
	front := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		switch {
		case strings.Contains(request.URL.Path, "/referrers/"):
			referrers(response, request)
		case strings.HasSuffix(request.URL.Path, "/manifests/"+hiddenTag):
			http.NotFound(response, request)
		default:
			proxy.ServeHTTP(response, request)
		}
	}))
	w.t.Cleanup(front.Close)
	return front.Listener.Addr().String()
}

func TestSignaturesAreFoundHoweverARegistryListsThem(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	registry := w.startRegistry("")
	w.writeKeyPair("cosign")
	b := w.startBroker(`keys: ["cosign.pub"]`)
	p := w.push("redact.wasm oci://$REGISTRY/redact:1")
	w.run("cosign sign --key cosign.key" + offline + p.Pinned).succeeds()

	refusing := w.frontRegistry(registry, "", func(response http.ResponseWriter, _ *http.Request) {
		response.WriteHeader(http.StatusBadRequest)
	})
	w.expectSigned(b, deployRedact, "refusing", "oci://"+refusing+"/redact:1")

	// The signature is in the middle of 200 referrers, one a page. The others have been deleted.
	const pages = 200
	tag := strings.Replace(p.ManifestDigest, ":", "-", 1)
	var signed ocispec.Index
	w.run("oras manifest fetch $REGISTRY/redact:" + tag).succeeds().decode(&signed)
	paging := w.frontRegistry(registry, tag, func(response http.ResponseWriter, request *http.Request) {
		page, _ := strconv.Atoi(request.URL.Query().Get("page")) // the first has no number
		var listed any = signed
		if page != pages/2 {
			listed = map[string]any{"manifests": []any{map[string]any{"digest": fmt.Sprintf("sha256:%064x", page)}}}
		}
		links := fmt.Sprintf(`<%s>; rel="first"`, request.URL.Path)
		if page+1 < pages {
			links += fmt.Sprintf(`, <%s?page=%d>; rel="next"`, request.URL.Path, page+1)
		}
		response.Header().Set("Link", links)
		response.Header().Set("Content-Type", ocispec.MediaTypeImageIndex+"; charset=utf-8")
		if page == pages/2 { // a long page
			fmt.Fprint(response, strings.Repeat(" ", 6<<20))
		}
		_ = json.NewEncoder(response).Encode(listed) // the command reports a lost connection
	})
	w.expectSigned(b, deployRedact, "paging", "oci://"+paging+"/redact:1")
}

func TestATrustedSignatureIsFoundAmongMany(t *testing.T) {
	t.Parallel()
	w, b := startSigning(t)
	const blob = offline + "--bundle %[1]s.json --key %[1]s.key redact.wasm\n"
	w.writeKeyPair("other")
	w.run(fmt.Sprintf("cosign sign-blob"+blob, "cosign") + fmt.Sprintf("cosign sign-blob"+blob, "other")).succeeds()
	others := strings.Repeat(" --signature other.json", 70)
	w.run(deployRedact + "redact redact.wasm" + others).fails("none of the trusted keys")
	w.expectSigned(b, deployRedact, "redact", "redact.wasm --signature cosign.json"+others)
}
