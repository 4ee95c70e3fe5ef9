//go:build integration

package deployments

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/internal/base/signature"
	"github.com/trellismq/trellis/plugins/deployments/api"
	"github.com/trellismq/trellis/plugins/deployments/client"
	"github.com/trellismq/trellis/test/kit/poll"
	"github.com/trellismq/trellis/test/kit/server"
)

func TestBadInputChangesNothing(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+`
deployments {
  accounts: [APP], max_module_size: 2MB, max_modules: 2
  max_grants { clock: true, state: 1KB, kv: [customers], ask: "prices.*" }
  max_limits { memory: 16MB }
}
transforms: [ { name: fixed, driver: mapping, on: publish, subjects: a, config: { mappings: { a: a } } } ]
`)
	app, wasm := p.as("app"), module(t, "stamp")
	app.deploy(stamp(1), wasm)
	app.deploy(mapping("second", "b", "c"), nil)
	change := func(edit func(*api.DeployRequest)) api.DeployRequest {
		request := stamp(2)
		edit(&request)
		return request
	}
	named := func(name string) api.DeployRequest { return change(func(r *api.DeployRequest) { r.Name = name }) }
	more := func(options string) api.DeployRequest { return with(stamp(2), options) }
	driver := func(name, config string) api.DeployRequest {
		given := options(`"config": %s`, config)
		return api.DeployRequest{Name: "stamp", Kind: api.Driver, Driver: name, Options: given}
	}
	zeros := strings.Repeat("0", 64)
	for _, test := range []struct {
		user    string
		request api.DeployRequest
		module  []byte
		code    api.Code
		text    string
	}{
		{"app", stamp(2), []byte("#!/bin/sh\n"), api.Invalid, "module"},
		{"app", stamp(2), wasm[:len(wasm)/2], api.Invalid, "module"},
		{"app", stamp(2), []byte{}, api.Invalid, "empty"},
		{"app", stamp(2), padded(wasm, 2<<20), api.Forbidden, "too large"},
		{"app", more(`"config": null`), module(t, "gate"), api.Invalid, "no transform driver"},
		{"app", more(`"config": null`), module(t, "granted"), api.Invalid, "missing grants"},
		{"app", change(func(r *api.DeployRequest) { r.Digest = "sha256:" + zeros }), wasm, api.Invalid, "wrong digest"},
		{"app", more(`"sha256": "` + zeros + `"`), wasm, api.Invalid, "wrong digest"},
		{"app", change(func(r *api.DeployRequest) { r.Kind = "process" }), wasm, api.Invalid, "only sandboxed"},
		{"app", change(func(r *api.DeployRequest) { r.Kind = api.Script }), []byte("x"), api.Invalid, "not a bundle"},
		{"app", change(func(r *api.DeployRequest) { r.Shadow = -1 }), wasm, api.Invalid, "shadow"},
		{"app", change(func(r *api.DeployRequest) { r.Owner = "OTHER" }), wasm, api.Forbidden, "only the system"},
		{"sys", change(func(r *api.DeployRequest) { r.Owner = "OTHER" }), wasm, api.Forbidden, "may not deploy"},
		{"guest", stamp(2), wasm, api.Forbidden, `"GUEST" may not deploy`},
		{"sys", more(`"Process": "/bin/sh"`), wasm, api.Invalid, "only sandboxed"},
		{"sys", more(`"grants": {"Files": "."}`), wasm, api.Forbidden, "files"},
		{"sys", more(`"required": false`), wasm, api.Invalid, "always required"},
		{"app", driver("schema", `{"FILE": "server.conf"}`), nil, api.Forbidden, "cannot read a file"},
		{"app", driver("json", `{}`), nil, api.Invalid, "cannot be deployed"},
		{"app", named("fixed"), wasm, api.Forbidden, "configuration file"},
		{"sys", named("fixed"), wasm, api.Forbidden, "configuration file"},
		{"app", named("a.b\r\n"), wasm, api.Invalid, "not a valid name"},
		{"app", named("third"), wasm, api.Forbidden, "max_modules"},
		{"app", api.DeployRequest{Name: "new"}, nil, api.Invalid, "needs a module"},
		{"app", more(`"colour": "red"`), wasm, api.Invalid, "colour"},
		{"app", more(`"subjects": null`), wasm, api.Invalid, "subjects"},
		{"app", more(`"config": {"version": "x"}`), wasm, api.Invalid, "version"},
		{"app", more(`"emit": "$SYS.x"`), wasm, api.Invalid, "reserved"},
		{"app", more(`"except": "` + strings.Repeat("a", 300<<10) + `"`), wasm, api.Invalid, "too large"},
		{"app", more(`"accounts": ["APP", "OTHER"]`), wasm, api.Forbidden, "only that account"},
		{"app", more(`"on": "export"`), wasm, api.Forbidden, "export"},
		{"app", more(`"grants": {"random": true}`), wasm, api.Forbidden, "random exceeds max_grants"},
		{"sys", more(`"grants": {"state": 2048}`), wasm, api.Forbidden, "state exceeds max_grants"},
		{"app", more(`"grants": {"kv": ["secrets"]}`), wasm, api.Forbidden, "kv secrets exceeds"},
		{"app", more(`"grants": {"ask": "prices.>"}`), wasm, api.Forbidden, "ask prices.> exceeds"},
		{"app", more(`"limits": {"memory": "17M"}`), wasm, api.Forbidden, "memory exceeds max_limits"},
		{"app", more(`"limits": {"fuel": 1000000000000}`), wasm, api.Forbidden, "fuel exceeds max_limits"},
	} {
		t.Run(test.text, func(t *testing.T) {
			_, err := p.as(test.user).Deploy(t.Context(), test.request, test.module)
			expectError(t, err, test.code, test.text)
		})
	}
	_, err := app.Rollback(t.Context(), api.Request{Name: "stamp"})
	expectError(t, err, api.NotFound, "no earlier version")
	_, err = app.Remove(t.Context(), api.Request{Name: "absent"})
	expectError(t, err, api.NotFound, "absent")
	_, err = app.Remove(t.Context(), api.Request{Name: "fixed"})
	expectError(t, err, api.Forbidden, "configuration file")
	for subject, body := range map[string]string{
		api.DeploySubject: "{", api.UploadSubject(10, 5): "x", api.UploadPrefix + "x": "", api.Prefix + "X": "{}",
	} {
		m, err := app.conn.Request(subject, []byte(body), server.Patience)
		if err != nil || !strings.Contains(string(m.Data), `"code":"invalid"`) {
			t.Errorf("%s gets %v, %v", subject, m, err)
		}
	}
	expectVersion(t, "1", p)
	allowed := `"grants": {"clock": true, "state": 512, "kv": "customers", "ask": "prices.a"},
		"limits": {"memory": "8M"}`
	if result := app.deploy(more(allowed), wasm); result.Current.Number != 2 {
		t.Errorf("the next version is %d", result.Current.Number)
	}
}

func TestNothingCanBeDeployedWithoutTheBlock(t *testing.T) {
	t.Parallel()
	_, err := startSingle(t, jetStream).as("sys").Deploy(t.Context(), stamp(1), module(t, "stamp"))
	if err != client.ErrDisabled {
		t.Errorf("got %v", err)
	}
}

func TestInvalidBlockStopsTheStart(t *testing.T) {
	t.Parallel()
	for written, want := range map[string]string{
		`keys: "absent.pub"`: "absent.pub", `max_grants { files: "." }`: "files", `max_limits { ram: 1 }`: "ram",
	} {
		s := server.Launch(t, server.Options{Config: "store_dir: js\ndeployments { " + written + " }"})
		if s.Wait() == 0 || !strings.Contains(s.Stderr(), want) {
			t.Errorf("%s: %s", written, s.Stderr())
		}
	}
}

func TestKeysAdmitOnlySignedModules(t *testing.T) {
	t.Parallel()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	public, err := x509.MarshalPKIXPublicKey(&key.PublicKey)
	check(t, err)
	path := filepath.Join(t.TempDir(), "cosign.pub")
	check(t, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}), 0o600))
	p := startSingle(t, jetStream+fmt.Sprintf("deployments { keys: [%q] }", path))
	sys, wasm := p.as("sys"), module(t, "stamp")
	sum := sha256.Sum256(wasm)
	value, err := ecdsa.SignASN1(rand.Reader, key, sum[:])
	check(t, err)
	signed := stamp(1)
	signed.Signatures = []signature.Signature{{Value: value}}

	_, err = sys.Deploy(t.Context(), stamp(1), wasm)
	expectError(t, err, api.Forbidden, "only signed modules")
	_, err = sys.Deploy(t.Context(), signed, padded(wasm, 1))
	expectError(t, err, api.Forbidden, "only signed modules")
	_, err = sys.Deploy(t.Context(), mapping("m", "a", "b"), nil)
	expectError(t, err, api.Forbidden, "only signed modules")
	sys.deploy(signed, wasm)
	sys.deploy(api.DeployRequest{Name: "stamp", Options: options(`"config": {"version": 2}`)}, nil)
	expectVersion(t, "2", p)
	_, err = sys.Rollback(t.Context(), api.Request{Name: "stamp"})
	check(t, err)
	expectVersion(t, "1", p)
}

func TestClientThatLeavesCancelsItsDeployment(t *testing.T) {
	t.Parallel()
	p := startSingle(t, jetStream+block)
	leaving := p.as("app")
	wait := shadowing(leaving, stamp(1), module(t, "stamp"))
	leaving.conn.Close()
	expectError(t, wait(), api.Unknown)
	app := p.as("app")
	poll.Until(t, func() error {
		request := stamp(2)
		request.Shadow = time.Millisecond
		result, err := app.Deploy(t.Context(), request, module(t, "stamp"))
		if err == nil && (result.Current.Number != 1 || result.Shadow == nil) {
			t.Fatalf("got %+v", result)
		}
		return err
	})
}
