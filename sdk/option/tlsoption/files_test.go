package tlsoption_test

import (
	"bytes"
	"crypto/tls"
	"os"
	"path/filepath"
	"testing"

	"github.com/trellismq/trellis/core/certs/certstest"
	"github.com/trellismq/trellis/sdk/option/tlsoption"
	"github.com/trellismq/trellis/sdk/textfile/reread"
)

func contents(t testing.TB, path string) []byte {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func write(t testing.TB, path string, text []byte) {
	t.Helper()
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
}

func open(t testing.TB, files tlsoption.Files) *reread.Source[*tls.Config] {
	t.Helper()
	source, err := files.Open()
	if err != nil {
		t.Fatal(err)
	}
	return source
}

func current(source *reread.Source[*tls.Config]) (config *tls.Config) {
	_ = source.Use(func(c *tls.Config) error {
		config = c
		return nil
	})
	return config
}

func TestCAFileThatIsCutOffAnywhereKeepsTheEarlierAuthorities(t *testing.T) {
	t.Parallel()
	old := certstest.NewAuthority(t, "old")
	first, second := certstest.NewAuthority(t, "first"), certstest.NewAuthority(t, "second")
	head := contents(t, first.File)
	bundle := append(bytes.Clone(head), contents(t, second.File)...)
	source := open(t, tlsoption.Files{CA: old.File})
	for size := range len(bundle) - 1 {
		endsBetweenBlocks := size >= len(head)-1 && size < len(head)+len("-----BEGIN")
		if endsBetweenBlocks {
			continue
		}
		write(t, old.File, bundle[:size])
		if !current(source).RootCAs.Equal(old.Pool()) {
			t.Fatalf("the first %d of %d bytes have replaced the authorities", size, len(bundle))
		}
	}
	write(t, old.File, append([]byte("\ufeff"), bytes.ReplaceAll(bundle, []byte("\n"), []byte("\r\n"))...))
	want := first.Pool()
	want.AddCert(second.Certificate)
	if !current(source).RootCAs.Equal(want) {
		t.Error("the complete file, with a byte order mark and CRLF, is not in use")
	}
}

func TestCertificateChangesOnlyTogetherWithItsKey(t *testing.T) {
	t.Parallel()
	ca := certstest.NewAuthority(t, "ca")
	old, renewed := ca.Issue(t, certstest.Named("CN=old")), ca.Issue(t, certstest.Named("CN=renewed"))
	source := open(t, tlsoption.Files{Cert: old.CertFile, Key: old.KeyFile})
	name := func() string { return current(source).Certificates[0].Leaf.Subject.CommonName }
	write(t, old.CertFile, contents(t, renewed.CertFile))
	if name() != "old" {
		t.Errorf("before the key is written, the certificate is %q", name())
	}
	write(t, old.KeyFile, contents(t, renewed.KeyFile))
	if name() != "renewed" {
		t.Errorf("after the key is written, the certificate is %q", name())
	}
}

func FuzzReplacedCAFileNeverFallsBackToTheSystem(f *testing.F) {
	trusted := contents(f, certstest.NewAuthority(f, "ca").File)
	f.Add(trusted)
	f.Add([]byte("-----BEGIN CERTIFICATE-----\nAA"))
	f.Fuzz(func(t *testing.T, text []byte) {
		path := filepath.Join(t.TempDir(), "ca.pem")
		write(t, path, trusted)
		source := open(t, tlsoption.Files{CA: path})
		write(t, path, text)
		if current(source).RootCAs == nil {
			t.Error("the system's authorities apply")
		}
	})
}
