package deploy

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

const handbook = "docs/operations.md"

// The handbook is carried out from top to bottom on an empty machine.
func TestHandbook(t *testing.T) {
	long(t)
	need(t, "openssl", "curl", "logrotate", "systemd-sysusers")
	page, err := os.ReadFile(filepath.Join(top, handbook))
	if err != nil {
		t.Fatal(err)
	}
	m := boot(t)
	m.withDocker(t)
	m.withPredecessor(t)
	if settings, err := os.ReadFile("/etc/ssl/openssl.cnf"); err == nil {
		m.write("/etc/ssl/openssl.cnf", string(settings))
	}
	m.run("rm /usr/local/bin/trellis") // the handbook begins by building it
	keys := newNSC(t, m)
	for _, s := range steps(string(page)) {
		if s.path != "" {
			m.write(s.path, s.text)
		}
		for _, c := range s.commands {
			if strings.HasPrefix(c.script, "nsc ") {
				keys.run(t, c.script)
				continue
			}
			m.carryOut(t, c)
		}
	}
}

// withPredecessor puts nats-server onto a machine.
func (m *machine) withPredecessor(t *testing.T) {
	t.Helper()
	build := exec.Command("go", "build", "-o", filepath.Join(m.folder, "usr/local/bin/nats-server"), "github.com/nats-io/nats-server/v2")
	build.Dir = filepath.Join(top, "bench")
	build.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Skipf("NOT TESTED: %s: nats-server cannot be built: %v\n%s", t.Name(), err, out)
	}
}

// carryOut runs a command and compares what it prints.
func (m *machine) carryOut(t *testing.T, c transcript) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), commandTime)
	defer cancel()
	out, err := m.command(ctx, c.script).CombinedOutput()
	if err != nil {
		if log, err := os.ReadFile(m.at("/var/log/trellis/trellis.log")); err == nil {
			t.Logf("the log:\n%s", log)
		}
		t.Fatalf("%s:%d: %s: %v\n%s", handbook, c.line, c.script, err, out)
	}
	if !matches(c.output, string(out)) {
		t.Errorf("%s:%d: %s\nprinted:\n%s\nthe page says:\n%s", handbook, c.line, c.script, out, c.output)
	}
}

// The handbook says how large the image is.
func TestImageSize(t *testing.T) {
	long(t)
	page, err := os.ReadFile(filepath.Join(top, handbook))
	if err != nil {
		t.Fatal(err)
	}
	said := regexp.MustCompile(`It is about (\d+) MB, compressed (\d+) MB`).FindSubmatch(page)
	if said == nil {
		t.Fatalf("%s does not say it", handbook)
	}
	plain, packed := sizes(t, imageRoot(t))
	for i, size := range []int64{plain, packed} {
		const megabyte, tolerance = 1e6, 0.15
		want, err := strconv.ParseFloat(string(said[1+i]), 64)
		if err != nil {
			t.Fatal(err)
		}
		got := float64(size) / megabyte
		t.Logf("%.1f MB", got)
		if math.Abs(got-want) > tolerance*want {
			t.Errorf("%.1f MB, the handbook says %v", got, want)
		}
	}
}

// sizes returns how many bytes the files below a folder take, and how many compressed.
func sizes(t *testing.T, root string) (plain, packed int64) {
	t.Helper()
	var counted counter
	zip := gzip.NewWriter(&counted)
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, item fs.DirEntry, err error) error {
		if err != nil || !item.Type().IsRegular() {
			return err
		}
		file, err := os.Open(filepath.Join(root, path))
		if err != nil {
			return err
		}
		defer file.Close()
		n, err := io.Copy(zip, file)
		plain += n
		return err
	})
	if err == nil {
		err = zip.Close()
	}
	if err != nil {
		t.Fatal(fmt.Errorf("measuring the image: %w", err))
	}
	return plain, int64(counted)
}

// counter counts what is written to it.
type counter int64

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}
