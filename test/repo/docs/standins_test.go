package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/trellismq/trellis/test/kit/realm"
	"github.com/trellismq/trellis/test/kit/sso"
)

// standIns has the content of the files that configurations name, by file name or else by extension.
type standIns map[string]string

func newStandIns(t *testing.T) standIns {
	t.Helper()
	read := func(path ...string) string {
		text, err := os.ReadFile(filepath.Join(path...))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	certificate, key := sso.Certificate(t)
	pair := read(certificate) + read(key)
	const script = "export default function () {}"
	return standIns{
		".pem": pair, ".crt": pair, ".key": pair, ".pub": publicKey,
		".jwt":  read(realm.New(t).Operator(t.TempDir())),
		".conf": "", ".json": "{}", ".js": script, ".ts": script,
		".proto":      `syntax = "proto3"; package shop; message Event {}`,
		".wasm":       read(top, "examples", "guests", "redact", "redact.wasm"),
		"tenant.wasm": read(top, "examples", "guests", "tenant", "c", "tenant.wasm"),
	}
}

const publicKey = `-----BEGIN PUBLIC KEY-----
MFkwEwYHKoZIzj0CAQYIKoZIzj0DAQcDQgAEdAK2rPRrOt10QGh4ojiagLcSv1u9
QNzWfkztl/3+erDJVQ2wP77V6HUUReWcdflIfX2NhgrfFufk1LsyeStFnA==
-----END PUBLIC KEY-----
`

var (
	systemFolder = regexp.MustCompile(`([\s"'])/(etc|var|run|usr|opt|srv|data|mnt)\b`)
	fileName     = regexp.MustCompile(`[\s"']((?:\./)?\w[\w./-]*(\.\w+))`)
	credential   = regexp.MustCompile(`\$\{CREDENTIALS_DIRECTORY\}/(\w+)`)
	programName  = regexp.MustCompile(`\bprocess\s*[:=]\s*"?([\w./-]+)`)
)

// provide writes the files that a configuration names below the current folder, and returns the configuration with
// relative paths.
func (s standIns) provide(t *testing.T, text string) string {
	t.Helper()
	text = systemFolder.ReplaceAllString(text, "$1$2")
	for _, match := range fileName.FindAllStringSubmatch(text, -1) {
		content, known := s[filepath.Base(match[1])]
		if !known {
			content, known = s[match[2]]
		}
		if known {
			write(t, match[1], content)
		}
	}
	for _, match := range programName.FindAllStringSubmatch(text, -1) {
		write(t, match[1], "") // -t does not start it
	}
	for _, match := range credential.FindAllStringSubmatch(text, -1) {
		folder, _ := variable("CREDENTIALS_DIRECTORY")
		write(t, filepath.Join(folder, match[1]), "secret")
	}
	return text
}

func write(t *testing.T, path, content string) {
	t.Helper()
	if !filepath.IsLocal(path) {
		t.Fatalf("%s: no stand-in is written outside the test's folder", path)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o700); err != nil {
		t.Fatal(err)
	}
}

// variable gives a value to every environment variable but the program's own.
func variable(name string) (string, bool) {
	if strings.HasPrefix(name, "TRELLIS_") || name != strings.ToUpper(name) {
		return "", false
	}
	if name == "WEBHOOK_SECRET" {
		return "whsec_MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIz", true
	}
	return "of_the_environment", true
}
