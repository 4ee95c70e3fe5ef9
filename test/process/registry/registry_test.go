//go:build integration

package registry

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/crypto/bcrypt"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/test/kit/freeport"
	"github.com/trellismq/trellis/test/kit/poll"
)

// startRegistry starts docker-registry with further lines of configuration, which continue its section http. Commands
// find its address in $REGISTRY. A request of theirs to any other machine fails the test.
func (w *workspace) startRegistry(more string) string {
	w.t.Helper()
	need(w.t, "docker-registry", "oras", "cosign")
	address := freeport.Addr(w.t)
	w.write("registry.yml", fmt.Sprintf(`version: 0.1
log: { level: error, accesslog: { disabled: true } }
storage: { filesystem: { rootdirectory: %q } }
http:
  addr: %q
%s`, w.path("registry"), address, more))
	registry := exec.Command("docker-registry", "serve", w.path("registry.yml"))
	if err := registry.Start(); err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() {
		_ = registry.Process.Kill()
		_ = registry.Wait() // it reports the signal
	})
	poll.Until(w.t, func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})

	// Go programs send all requests through the proxy, except those to the loopback interface.
	proxy := httptest.NewServer(http.HandlerFunc(func(response http.ResponseWriter, request *http.Request) {
		w.t.Errorf("a command tried to reach %s", request.Host)
		response.WriteHeader(http.StatusForbidden)
	}))
	w.t.Cleanup(proxy.Close)
	_, port, _ := net.SplitHostPort(address)
	w.env = append(w.env, "REGISTRY=localhost:"+port, "PORT="+port,
		"HTTP_PROXY="+proxy.URL, "HTTPS_PROXY="+proxy.URL, "NO_PROXY=localhost")
	return "localhost:" + port
}

// pushed is the JSON output of plugin push.
type pushed struct {
	Pinned         string
	Digest         string
	ManifestDigest string `json:"manifest_digest"`
}

func (w *workspace) push(arguments string) (p pushed) {
	w.t.Helper()
	w.run("trellis plugin push --json " + arguments).succeeds().decode(&p)
	return p
}

// deployed runs a command that deploys, and returns the new version.
func (w *workspace) deployed(command string) *api.Version {
	w.t.Helper()
	var output api.Result
	w.run(command + " --json").succeeds().decode(&output)
	return output.Current
}

func TestPushWritesTheWASMLayout(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.startRegistry("")
	first := w.push("redact.wasm oci://$REGISTRY/redact:1.4")
	w.run("trellis plugin push redact.wasm oci://127.0.0.1:$PORT/redact").
		succeeds("/redact:latest\n", "@"+first.ManifestDigest, w.digest("redact.wasm"))

	var manifest ocispec.Manifest
	w.run("oras manifest fetch " + first.Pinned).succeeds().decode(&manifest)
	if manifest.MediaType != ocispec.MediaTypeImageManifest ||
		manifest.Config.MediaType != "application/vnd.wasm.config.v0+json" ||
		len(manifest.Layers) != 1 || manifest.Layers[0].MediaType != "application/wasm" {
		t.Fatalf("manifest %+v", manifest)
	}
	w.run("oras manifest fetch-config $REGISTRY/redact:1.4").
		succeeds(`"architecture":"wasm"`, `"os":"wasip1"`, `"layerDigests":["`+w.digest("redact.wasm")+`"]`)
	w.run("oras pull --output pulled $REGISTRY/redact:1.4").succeeds()
	if w.read("pulled/redact.wasm") != w.read("redact.wasm") {
		t.Error("oras pulled another module")
	}

	w.write("cut.wasm", w.read("redact.wasm")[:1000])
	w.run("trellis plugin push cut.wasm oci://$REGISTRY/redact:cut").fails("not a valid WASM module")
	w.run("trellis plugin push registry.yml oci://$REGISTRY/redact:cut").fails("not a WASM module")
	w.run("trellis plugin push redact.wasm oci://" + first.Pinned).fails("needs a tag")
}

// pushIndex tags an index whose only entry for WASM is a manifest.
func (w *workspace) pushIndex(reference, manifestReference string) {
	w.t.Helper()
	var entry ocispec.Descriptor
	w.run("oras manifest fetch --descriptor " + manifestReference).succeeds().decode(&entry)
	entry.Platform = &ocispec.Platform{Architecture: "wasm", OS: "wasip1"}
	index := ocispec.Index{MediaType: ocispec.MediaTypeImageIndex, Manifests: []ocispec.Descriptor{entry},
		SchemaVersion: 2}
	encoded, err := json.Marshal(index)
	if err != nil {
		w.t.Fatal(err)
	}
	w.write("index.json", string(encoded))
	w.run("oras manifest push " + reference + " index.json").succeeds()
}

func TestDeploysWhatOrasPushed(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	host := w.startRegistry("")
	b := w.startBroker("")
	w.write("config.json", `{"architecture": "wasm", "os": "wasip1"}`)
	w.run(`oras push --config config.json:application/vnd.wasm.config.v0+json $REGISTRY/redact:layout \
			redact.wasm:application/wasm
		oras push $REGISTRY/redact:plain config.json redact.wasm
		oras push $REGISTRY/redact:two redact.wasm stamp.wasm
		oras push $REGISTRY/redact:other config.json
		oras push $REGISTRY/redact:false config.json:application/wasm`).succeeds()
	w.pushIndex("$REGISTRY/redact:index", "$REGISTRY/redact:layout")
	digest := strings.TrimSpace(w.run("oras resolve $REGISTRY/redact:layout").succeeds().stdout)

	for _, suffix := range []string{":layout", ":plain", ":index", "@" + digest} {
		v := w.deployed(deployRedact + "redact oci://$REGISTRY/redact" + suffix)
		if v.Digest != w.digest("redact.wasm") || v.Source != "oci://"+host+"/redact"+suffix {
			t.Errorf("%s: deployed %+v", suffix, v)
		}
		b.expect(order, maskedOrder)
		w.run("trellis plugin remove redact").succeeds()
	}
	for tag, want := range map[string]string{
		"two": "has 2 modules", "other": "not a WASM artifact", "false": "not a WASM module", "none": "not found",
	} {
		w.run(deployRedact+"redact oci://$REGISTRY/redact:"+tag).fails(want, "/redact:"+tag)
	}

	// A registry serves a damaged blob as it is.
	hex := strings.TrimPrefix(w.digest("redact.wasm"), api.DigestPrefix)
	blob := "registry/docker/registry/v2/blobs/sha256/" + hex[:2] + "/" + hex + "/data"
	w.write(blob, strings.Replace(w.read(blob), "masks members", "MASKS members", 1))
	w.run(deployRedact + "redact oci://$REGISTRY/redact:layout").fails("mismatched digest")
	b.expect(order, order)
}

func TestUsesDockerCredentialsOverTLS(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	authority := certstest.NewAuthority(t, "registry CA")
	pair := authority.Issue(t, certstest.Localhost())
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	w.write("htpasswd", "ann:"+string(hash)+"\n")
	host := w.startRegistry(fmt.Sprintf("  tls: { certificate: %q, key: %q }\n"+
		"auth: { htpasswd: { realm: test, path: %q } }\n", pair.CertFile, pair.KeyFile, w.path("htpasswd")))
	b := w.startBroker("")
	w.env = append(w.env, "CA="+authority.Pair().CertFile)
	const push = "trellis plugin push --registry-ca $CA redact.wasm oci://$REGISTRY/redact:1"
	credentials := func(password string) string {
		auth := base64.StdEncoding.EncodeToString([]byte("ann:" + password))
		return fmt.Sprintf("{\r\n\"auths\": {%q: {\"auth\": %q}}\r\n}\r\n", host, auth)
	}

	w.run("trellis plugin push redact.wasm oci://$REGISTRY/redact:1").fails("--registry-ca")
	w.run(push).fails("unauthorized; log in")
	w.write(".docker/config.json", credentials("wrong"))
	w.run(push).fails("unauthorized; log in")
	w.write(".docker/config.json", "{")
	w.run(push).fails("config.json")
	w.write(".docker/config.json", "\ufeff"+credentials("secret"))
	w.run(push).succeeds()

	w.write(".docker/config.json", `{"credHelpers": {"`+host+`": "test"}}`)
	w.write("bin/docker-credential-test", "#!/bin/sh\necho '{\"Username\": \"ann\", \"Secret\": \"secret\"}'\n")
	w.run("chmod +x bin/docker-credential-test; PATH=$PWD/bin:$PATH; " + push).succeeds()

	if err := os.Remove(w.path(".docker/config.json")); err != nil {
		t.Fatal(err)
	}
	const deploy = deployRedact + "--registry-ca $CA redact oci://$REGISTRY/redact:1"
	w.run(deploy).fails("unauthorized; log in")
	w.run("oras login --plain-http=false --ca-file $CA --username ann --password secret $REGISTRY").succeeds()
	w.run(deploy).succeeds("Deployed redact")
	b.expect(order, maskedOrder)
}
