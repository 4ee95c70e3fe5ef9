package clientfiles

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nkeys"
)

func TestCredentialsWithStrayBlanksReadLikeCleanOnes(t *testing.T) {
	t.Parallel()
	user, err := nkeys.FromRawSeed(nkeys.PrefixByteUser, bytes.Repeat([]byte{7}, 32))
	if err != nil {
		t.Fatal(err)
	}
	seed, err := user.Seed()
	if err != nil {
		t.Fatal(err)
	}
	const token = "eyJh.eyJi.c2ln"
	lines := []string{
		"-----BEGIN NATS USER JWT-----", token, "------END NATS USER JWT------", "",
		"-----BEGIN USER NKEY SEED-----", string(seed), "------END USER NKEY SEED------",
	}
	for _, separator := range []string{"\n", "  \n", "\t\r\n", "\n    ", "\u00a0\n", "\n\n"} {
		path := filepath.Join(t.TempDir(), "user.creds")
		err := os.WriteFile(path, []byte("\ufeff"+strings.Join(lines, separator)), 0o600)
		if err != nil {
			t.Fatal(err)
		}
		var options nats.Options
		err = Credentials(path)(&options)
		if err != nil {
			t.Fatalf("separator %q: %v", separator, err)
		}
		got, err := options.UserJWT()
		if err != nil || got != token {
			t.Errorf("separator %q: JWT %q, error %v", separator, got, err)
		}
		signature, err := options.SignatureCB([]byte("nonce"))
		if err != nil || user.Verify([]byte("nonce"), signature) != nil {
			t.Errorf("separator %q: signature %x, error %v", separator, signature, err)
		}
	}
}
