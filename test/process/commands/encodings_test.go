//go:build integration

package commands

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/testsize"
)

// An encoding writes a text as an editor on Windows does: with a byte-order mark and CRLF.
type encoding func(text string) string

func asSavedOnWindows(text string) string { return "\ufeff" + strings.ReplaceAll(text, "\n", "\r\n") }

func utf16Encoding(order binary.AppendByteOrder) encoding {
	return func(text string) string {
		var data []byte
		for _, unit := range utf16.Encode([]rune(asSavedOnWindows(text))) {
			data = order.AppendUint16(data, unit)
		}
		return string(data)
	}
}

func inEachEncoding(t *testing.T, test func(*testing.T, encoding)) {
	t.Parallel()
	for name, e := range map[string]encoding{
		"UTF-8":    asSavedOnWindows,
		"UTF-16LE": utf16Encoding(binary.LittleEndian),
		"UTF-16BE": utf16Encoding(binary.BigEndian),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, e)
		})
	}
}

// copyOf saves a file again in the encoding and returns the new path.
func (e encoding) copyOf(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return file(t, filepath.Base(path), e(string(text)))
}

func saveBeside(t *testing.T, path, name, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(filepath.Dir(path), name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestConfigurationReadsTheSameInEveryEncoding(t *testing.T) {
	testsize.ExtendedOnly(t)
	inEachEncoding(t, func(t *testing.T, e encoding) {
		for extension, texts := range map[string][2]string{
			".conf": {"port: 4333\ninclude more.conf\nserver_metadata { note: (\na\n)\n}\n", "server_name: \"süd\"\n"},
			".toml": {"port = 4333\ninclude = 'more.toml'\n", "server_name = \"süd\"\n"},
		} {
			digest := func(e encoding) string {
				path := file(t, "main"+extension, e(texts[0]))
				saveBeside(t, path, "more"+extension, e(texts[1]))
				run(t, "config", "convert", path).expect(t, succeeds, "4333")
				_, after, _ := strings.Cut(run(t, "config", "check", path).expect(t, succeeds).stdout, "sha256:")
				return after
			}
			if got, want := digest(e), digest(func(text string) string { return text }); got != want || want == "" {
				t.Errorf("%s: the digest is %q, want %q", extension, got, want)
			}
		}
	})
}

func TestInvisibleCharactersAreShownInErrors(t *testing.T) {
	t.Parallel()
	path := file(t, "a.conf", "port: \"\u00a04333\"\n\u200bdebug: true\n")
	run(t, "-t", "-c", path).expect(t, fails, `got a string (\u00a04333)`, `unknown field "\u200bdebug"`)
}

func TestCredentialsAndCertificatesReadInEveryEncoding(t *testing.T) {
	inEachEncoding(t, func(t *testing.T, e encoding) {
		r := realm.New(t)
		account := r.Account("A")
		ca := certstest.NewAuthority(t, "CA")
		caFile := e.copyOf(t, ca.Pair().CertFile)
		pair := ca.Issue(t, certstest.Leaf{Addresses: []string{"127.0.0.1"}})
		cert, key := e.copyOf(t, pair.CertFile), e.copyOf(t, pair.KeyFile)
		config := strings.Replace(r.Memory(account), r.JWT, e.copyOf(t, r.Operator(t.TempDir())), 1) +
			fmt.Sprintf("\ntls { cert_file: %q, key_file: %q, ca_file: %q, verify: true, timeout: 30 }",
				cert, key, caFile)
		s := server.Start(t, server.Options{Config: config})
		run(t, "pub", "-s", s.URL(""), "--creds", e.copyOf(t, account.User().Credentials(t.TempDir())),
			"--tlscert", cert, "--tlskey", key, "--tlscacert", caFile, "a", "b").expect(t, succeeds)
	})
}

func TestSeedsAndSignaturesReadInEveryEncoding(t *testing.T) {
	inEachEncoding(t, func(t *testing.T, e encoding) {
		pair, err := nkeys.CreateUser()
		if err != nil {
			t.Fatal(err)
		}
		seed, _ := pair.Seed()
		public, _ := pair.PublicKey()
		seedFile, data := file(t, "seed", e(string(seed)+"\n")), file(t, "data", "signed")
		signature := run(t, "nkey", "-sign", data, "-inkey", seedFile).expect(t, succeeds).stdout
		run(t, "nkey", "-verify", data, "-sigfile", file(t, "sig", e(signature)), "-pubin", file(t, "pub", e(public))).
			expect(t, succeeds, "Verified OK")
		s := server.Start(t, server.Options{Config: fmt.Sprintf("authorization { users: [ {nkey: %s} ] }", public)})
		run(t, "pub", "-s", s.URL(""), "--nkey", seedFile, "a", "b").expect(t, succeeds)
	})
}

// sealedLog is a log for "store import".
const sealedLog = `{"log":"0f000000000000000000000000000000","first":1,"last":1}
{"seq":1,"time":"2026-01-02T03:04:05Z","subject":"kept"}
`

// storeCommand runs a store command on the sealed store in dir. sealing is the key option in TOML.
func storeCommand(t *testing.T, dir, sealing, variable string, args ...string) result {
	t.Helper()
	config := file(t, "a.toml", "store_dir = 'state'\n"+sealing+"\n[storage.main]\ndriver = 'file'\ndir = 'main'\n")
	args = append(append([]string{"store"}, args...), "-c", config, "--here")
	return command{args: args, dir: dir, env: []string{"KEY=" + variable}}.run(t)
}

func sealWith(option, value string) string {
	return fmt.Sprintf("[storage.main.seal]\n%s = %q", option, value)
}

func TestKeyFilesAndImportsReadInEveryEncoding(t *testing.T) {
	inEachEncoding(t, func(t *testing.T, e encoding) {
		dir := t.TempDir()
		storeCommand(t, dir, sealWith("key_file", file(t, "key", e("süß\n"))), "",
			"import", "--from", file(t, "log.jsonl", e(sealedLog))).expect(t, succeeds)
		storeCommand(t, dir, sealWith("key", "süß"), "", "verify").expect(t, succeeds, "1 record")
	})
}

// The release read these keys differently. What it sealed must open, and then has the intended key.
func TestStoresSealedWithAnEarlierReadingOfTheKeyOpen(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct{ before, now, intended string }{
		"seal":      {"abc", sealWith("key", "$KEY"), "abc #def"},
		"previous":  {"abc", sealWith("key", "new") + "\nprevious = ['$KEY']", "new"},
		"jetstream": {"abc", "jetstream = { key = '$KEY' }", "abc #def"},
		"key file":  {"\ufeffabc", sealWith("key_file", file(t, "key", "\ufeffabc\r\n")), "abc"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			storeCommand(t, dir, sealWith("key", test.before), "", "import", "--from", file(t, "log", sealedLog)).
				expect(t, succeeds)
			storeCommand(t, dir, test.now, "abc #def", "verify").expect(t, succeeds, "1 record")
			storeCommand(t, dir, sealWith("key", test.intended), "", "verify").expect(t, succeeds, "1 record")
		})
	}
}
