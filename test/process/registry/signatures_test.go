//go:build integration

package registry

import (
	"strings"
	"sync"
	"testing"
)

// offline keeps cosign from using a transparency log or any other service.
const offline = " --yes --use-signing-config=false --tlog-upload=false "

// keyFiles has the key pairs that cosign has generated, by file name. Tests share them, because each costs a scrypt.
var keyFiles = struct {
	sync.Mutex
	content map[string]string
}{content: map[string]string{}}

// writeKeyPair writes the files NAME.key and NAME.pub.
func (w *workspace) writeKeyPair(name string) {
	w.t.Helper()
	keyFiles.Lock()
	defer keyFiles.Unlock()
	private, public := name+".key", name+".pub"
	if keyFiles.content[public] == "" {
		w.run("cosign generate-key-pair --output-key-prefix " + name).succeeds()
		keyFiles.content[private] = w.read(private)
		keyFiles.content[public] = w.read(public)
	}
	w.write(private, keyFiles.content[private])
	w.write(public, keyFiles.content[public])
}

// startSigning starts a registry and a server that trusts only cosign.pub.
func startSigning(t *testing.T) (*workspace, *broker) {
	t.Helper()
	w := newWorkspace(t)
	w.startRegistry("")
	w.writeKeyPair("cosign")
	return w, w.startBroker(`keys: ["cosign.pub"]`)
}

// expectSigned deploys a module that masks orders, and removes it. The name must be new, because a server remembers the
// signatures in a transform's history.
func (w *workspace) expectSigned(b *broker, command, name, module string) {
	w.t.Helper()
	if v := w.deployed(command + name + " " + module); !v.Signed || v.Number != 1 {
		w.t.Errorf("%s: deployed %+v", name, v)
	}
	b.expect(order, maskedOrder)
	w.run("trellis plugin remove " + name).succeeds()
}

func TestServerChecksSignaturesFromARegistry(t *testing.T) {
	t.Parallel()
	w, b := startSigning(t)
	const sign = "cosign sign --key cosign.key" + offline
	var manifestDigest string
	for repository, command := range map[string]string{
		"bundle":   sign,
		"tag":      sign + "--new-bundle-format=false ",
		"referrer": "COSIGN_EXPERIMENTAL=1 " + sign + "--new-bundle-format=false --registry-referrers-mode oci-1-1 ",
	} {
		reference := "oci://$REGISTRY/" + repository + ":1"
		p := w.push("redact.wasm " + reference)
		manifestDigest = p.ManifestDigest
		w.run(deployRedact + repository + " " + reference).fails("not signed")
		w.run(command + p.Pinned).succeeds()
		w.expectSigned(b, deployRedact, repository, reference)
	}

	t.Log("a signature of an index covers its manifest")
	w.push("redact.wasm oci://$REGISTRY/index:module")
	w.pushIndex("$REGISTRY/index:1", "$REGISTRY/index:module")
	w.run(sign + "$REGISTRY/index:1").succeeds()
	w.expectSigned(b, deployRedact, "index", "oci://$REGISTRY/index:1")

	t.Log("a signature that is copied to another module is refused")
	other := w.push("stamp.wasm oci://$REGISTRY/tag:2")
	signatureTag := func(digest string) string { return strings.Replace(digest, ":", "-", 1) + ".sig" }
	w.run("oras tag $REGISTRY/tag:" + signatureTag(manifestDigest) + " " + signatureTag(other.ManifestDigest)).
		succeeds()
	const deployStamp = deployOrders + `--config '{"version": 1}' stamp `
	w.run(deployStamp + "oci://$REGISTRY/tag:2").fails("for other content")

	t.Log("so are another key's signature, and an attestation by the right key")
	untrusted := w.push("stamp.wasm oci://$REGISTRY/untrusted:1")
	w.write("scan.json", `{"passed": false}`)
	w.run("cosign attest --key cosign.key --predicate scan.json" + offline + untrusted.Pinned).succeeds()
	w.run(deployStamp + "oci://$REGISTRY/untrusted:1").fails("not signed")
	w.writeKeyPair("other")
	w.run("cosign sign --key other.key" + offline +
		untrusted.Pinned).succeeds()
	w.run(deployStamp + "oci://$REGISTRY/untrusted:1").fails("none of the trusted keys")
	if version := b.expect(order, order).Header.Get("Version"); version != "" {
		t.Errorf("a refused module runs: %q", version)
	}
}

func TestServerChecksSignaturesOfFiles(t *testing.T) {
	t.Parallel()
	w, b := startSigning(t)
	const sign = "cosign sign-blob --key cosign.key" + offline
	w.run(deployRedact + "redact redact.wasm").fails("not signed")
	w.run(sign + "--bundle new.json redact.wasm\n" +
		sign + "--new-bundle-format=false --bundle old.json --output-signature text.sig redact.wasm\n" +
		"base64 --decode text.sig > binary.sig").succeeds()
	w.write("edited.sig", "\ufeff"+w.read("text.sig")+"\r\n")
	for _, file := range []string{"new.json", "old.json", "text.sig", "binary.sig", "edited.sig"} {
		w.expectSigned(b, deployRedact, strings.Split(file, ".")[0], "redact.wasm --signature "+file)
	}

	w.write("redact.wasm.sig", w.read("text.sig"))
	w.expectSigned(b, deployRedact, "beside", "redact.wasm")
	w.write("redact.wasm", strings.Replace(w.read("redact.wasm"), "masks members", "MASKS members", 1))
	w.run(deployRedact + "redact redact.wasm").fails("changed after signing")
	b.expect(order, order)
}

func TestCommandsOfTheRegistriesPage(t *testing.T) {
	t.Parallel()
	const page = "docs/guides/transforms/registries.md"
	w := newWorkspace(t)
	local := strings.NewReplacer("registry.example.com", w.startRegistry(""))
	follow := func(heading string, block int) result {
		return w.run(local.Replace(blocks(t, page, heading, "sh")[block]))
	}
	follow("Signatures", 0).succeeds()
	keys := blocks(t, page, "Signatures", "text")[0]
	b := w.startConfigured(accounts + "jetstream { store_dir: state }\n" + keys)
	follow("Push and deploy", 0).fails("not signed")
	follow("Signatures", 1).succeeds("signed")
	b.expect(order, maskedOrder)
	b.conn.Close()
	b.Stop()
	b = w.startConfigured(accounts + "jetstream { store_dir: empty }\n" + keys)
	follow("Signatures", 2).succeeds("signed")
	b.expect(order, maskedOrder)
}
