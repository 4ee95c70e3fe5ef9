//go:build integration

package interop

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/internal/base/nonce"
	"github.com/trellismq/trellis/test/kit/installed"
	"github.com/trellismq/trellis/test/kit/realm"
)

// Node.js stands in for a browser whose Web Crypto API has ML-DSA.
func TestConsolePageSignsWithEachAlgorithm(t *testing.T) {
	t.Parallel()
	installed.Need(t, "node")
	const script = `const { openCredentials } = await import(process.argv[1]);
		const key = await openCredentials(new TextEncoder().encode(process.argv[2]));
		console.log(key.identity.nkey, Buffer.from(await key.sign("nonce")).toString("base64url"));`
	module, err := filepath.Abs("../../../plugins/console/internal/pages/web/nkeys.js")
	if err != nil {
		t.Fatal(err)
	}
	for _, algorithm := range nkeys.SignatureAlgorithms() {
		key := realm.NewKeyOf(t, nkeys.PrefixByteUser, algorithm)
		seed, _ := key.Seed()
		out, err := exec.Command("node", "--input-type=module", "-e", script, module, string(seed)).Output()
		public, signature, _ := strings.Cut(strings.TrimSpace(string(out)), " ")
		if err != nil || public != key.Full || !nonce.Client.Verify(key, []byte("nonce"), signature) {
			t.Errorf("%v: %v, %.100s", algorithm, err, out)
		}
	}
}
