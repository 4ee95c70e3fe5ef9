package s3

import (
	"flag"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/trellismq/trellis/sdk/conformance"
)

var botocore = flag.String("botocore", "", "a Python with botocore, to compare the reading of profiles with")

const baseKeys = "aws_access_key_id = base\naws_secret_access_key = s\n"

// machine is an environment with an empty home folder, in which every AWS service is a mock.
type machine struct {
	t         *testing.T
	home, aws string
}

func newMachine(t *testing.T) machine {
	aws := httptest.NewServer(http.HandlerFunc(mockAWS))
	t.Cleanup(aws.Close)
	for _, pair := range os.Environ() {
		name, _, _ := strings.Cut(pair, "=")
		if strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "MINIO_") {
			t.Setenv(name, "")
			os.Unsetenv(name)
		}
	}
	m := machine{t, t.TempDir(), aws.URL}
	t.Setenv("HOME", m.home)
	t.Setenv("USERPROFILE", m.home)
	t.Setenv("AWS_ENDPOINT_URL", aws.URL)
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", aws.URL)
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	return m
}

// write returns the path of a new file below the home folder.
func (m machine) write(name, text string) string {
	m.t.Helper()
	path := filepath.Join(m.home, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		m.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o700); err != nil {
		m.t.Fatal(err)
	}
	return path
}

func (m machine) credentials() *credentials.Credentials {
	m.t.Helper()
	settings, err := conformance.Settings(m.t, Driver{}.Describe().Options, `{"bucket": "bucket"}`)
	if err != nil {
		m.t.Fatal(err)
	}
	return credentialsOf(settings)
}

// expectKey checks the access key that the driver finds, and with -botocore also the one that botocore finds.
func (m machine) expectKey(want string) {
	m.t.Helper()
	if value, err := m.credentials().GetWithContext(nil); value.AccessKeyID != want || err != nil {
		m.t.Errorf("key %q and error %v, want %q", value.AccessKeyID, err, want)
	}
	if *botocore == "" {
		return
	}
	const script = "import botocore.session as s; c = s.Session().get_credentials(); print(c and c.access_key or '')"
	out, err := exec.Command(*botocore, "-c", script).CombinedOutput()
	if strings.TrimSpace(string(out)) != want || err != nil {
		m.t.Errorf("botocore: %v: %s", err, out)
	}
}
