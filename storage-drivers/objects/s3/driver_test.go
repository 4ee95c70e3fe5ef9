package s3

import (
	"bytes"
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/conformance"
	"github.com/trellismq/trellis/sdk/conformance/objecttest"
	"github.com/trellismq/trellis/sdk/storage/object"
	"github.com/trellismq/trellis/test/kit/proptest"
	"github.com/trellismq/trellis/test/kit/s3test"
)

func open(t *testing.T, members string) object.Bucket {
	t.Helper()
	settings, err := conformance.Settings(t, table, "{"+members+"}")
	if err != nil {
		t.Fatal(err)
	}
	b, err := Driver{}.Open(t.Context(), settings, new(conformance.Host))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Close() })
	return b
}

func TestConformanceOnTheFake(t *testing.T) {
	t.Parallel()
	objecttest.Run(t, Driver{}, "{"+s3test.Settings(s3test.NewFake(t).URL)+"}")
}

func TestConformanceOnMinIO(t *testing.T) {
	t.Parallel()
	endpoint := s3test.MinIO(t)
	settings := s3test.Settings(endpoint)
	objecttest.Run(t, Driver{}, "{"+settings+"}")
	for code, wrong := range map[string]string{
		"NoSuchBucket":          strings.Replace(settings, `"trellis"`, `"absent"`, 1) + `, "region": "us-east-1"`,
		"SignatureDoesNotMatch": strings.Replace(settings, s3test.SecretKey, "another-secret", 1),
	} {
		_, err := open(t, wrong).Get(t.Context(), "key", 0, make([]byte, 1))
		if err == nil || errors.Is(err, object.ErrNotFound) || !strings.Contains(err.Error(), code) {
			t.Errorf("%v, want %s", err, code)
		}
	}
	target, _ := url.Parse(endpoint)
	corrupting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			r.Body = io.NopCloser(strings.NewReader("dbta"))
		}
		httputil.NewSingleHostReverseProxy(target).ServeHTTP(w, r)
	}))
	defer corrupting.Close()
	err := open(t, s3test.Settings(corrupting.URL)).Put(t.Context(), "key", []byte("data"))
	if err == nil || !strings.Contains(err.Error(), "BadDigest") {
		t.Errorf("an upload that was corrupted on its way: %v", err)
	}
}

func TestFailuresAreNeverTakenForAMissingOrShortObject(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]s3test.Fault{
		"throttled":    s3test.Throttle,
		"disconnected": s3test.Disconnect,
		"404 of a proxy": func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
			http.NotFound(w, r)
		},
		"range ignored": func(w http.ResponseWriter, r *http.Request, service http.Handler) {
			r.Header.Del("Range")
			service.ServeHTTP(w, r)
		},
		"transfer cut": func(w http.ResponseWriter, r *http.Request, service http.Handler) {
			answer := httptest.NewRecorder()
			service.ServeHTTP(answer, r)
			maps.Copy(w.Header(), answer.Header())
			w.WriteHeader(answer.Code)
			_, _ = w.Write(answer.Body.Bytes()[:3])
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			fake := s3test.NewFake(t)
			b := open(t, s3test.Settings(fake.URL))
			if err := b.Put(t.Context(), "key", bytes.Repeat([]byte("x"), 100)); err != nil {
				t.Fatal(err)
			}
			fake.Fail(fault)
			n, err := b.Get(t.Context(), "key", 10, make([]byte, 50))
			if err == nil || errors.Is(err, object.ErrNotFound) {
				t.Errorf("%d bytes, %v", n, err)
			}
		})
	}
}

func TestAWholeObjectAnswersARangeThatCoversIt(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	b := open(t, s3test.Settings(fake.URL))
	fake.Set("key", []byte("data"))
	fake.Fail(func(w http.ResponseWriter, r *http.Request, service http.Handler) {
		r.Header.Del("Range")
		service.ServeHTTP(w, r)
	})
	for _, size := range []int{3, 4, 5} {
		p := make([]byte, size)
		n, err := b.Get(t.Context(), "key", 0, p)
		if covers := size >= 4; covers != (err == nil) || covers && string(p[:n]) != "data" {
			t.Errorf("a range of %d bytes: %q, %v", size, p[:n], err)
		}
	}
}

func TestUploadsCarryTheChecksumThatObjectLockDemands(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	fake.Fail(func(w http.ResponseWriter, r *http.Request, service http.Handler) {
		if got := r.Header.Get("Content-MD5"); r.Method == http.MethodPut && got != "jXd/OF09/siBXSD3SWAm3A==" {
			t.Errorf("Content-MD5 is %q", got)
		}
		service.ServeHTTP(w, r)
	})
	if err := open(t, s3test.Settings(fake.URL)).Put(t.Context(), "key", []byte("data")); err != nil {
		t.Error(err)
	}
}

func TestThrottledUploadsAreSentAgainAndHungOnesEnd(t *testing.T) {
	t.Parallel()
	fake := s3test.NewFake(t)
	b := open(t, s3test.Settings(fake.URL))
	var puts atomic.Int32
	fake.Fail(func(w http.ResponseWriter, r *http.Request, service http.Handler) {
		if r.Method == http.MethodPut && puts.Add(1) == 1 {
			s3test.Throttle(w, r, service)
		} else {
			service.ServeHTTP(w, r)
		}
	})
	if err := b.Put(t.Context(), "key", []byte("data")); err != nil || string(fake.Objects()["key"]) != "data" {
		t.Errorf("%v, objects %q", err, fake.Objects())
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	fake.Fail(func(w http.ResponseWriter, r *http.Request, service http.Handler) {
		cancel()
		s3test.Hang(w, r, service)
	})
	if err := b.Put(ctx, "key", []byte("other")); err == nil {
		t.Error("an upload without an answer has succeeded")
	}
}

func TestACertificateAuthorityOfOnesOwn(t *testing.T) {
	t.Parallel()
	target, _ := url.Parse(s3test.NewFake(t).URL)
	secure := httptest.NewTLSServer(httputil.NewSingleHostReverseProxy(target))
	defer secure.Close()
	file := filepath.Join(t.TempDir(), "ca.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: secure.Certificate().Raw})
	saved := append([]byte("\ufeff"), bytes.ReplaceAll(text, []byte("\n"), []byte("\r\n"))...)
	if err := os.WriteFile(file, saved, 0o600); err != nil {
		t.Fatal(err)
	}
	b := open(t, s3test.Settings(secure.URL)+fmt.Sprintf(`, "ca_file": %q`, filepath.ToSlash(file)))
	if err := b.Put(t.Context(), "key", []byte("data")); err != nil {
		t.Error(err)
	}
}

// Every case points the instance metadata provider at a mock, and clears the variables that would select another host.
func TestCredentialChain(t *testing.T) {
	var asked atomic.Int32
	metadata := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked.Add(1)
		if !strings.HasSuffix(r.URL.Path, "/role") {
			fmt.Fprint(w, "role")
			return
		}
		fmt.Fprintf(w, `{"Code": "Success", "AccessKeyId": %q, "SecretAccessKey": "s", "Token": "t",
			"Expiration": "2999-01-01T00:00:00Z"}`, s3test.AccessKey)
	}))
	defer metadata.Close()
	failing := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusForbidden)
	}))
	defer failing.Close()
	shared := filepath.Join(t.TempDir(), "credentials")
	text := "[default]\naws_access_key_id = " + s3test.AccessKey + "\naws_secret_access_key = s\n"
	if err := os.WriteFile(shared, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		env          map[string]string
		asks, denied bool
		cause        string // of an error before any request
	}{
		"variables": {env: map[string]string{"AWS_ACCESS_KEY_ID": s3test.AccessKey, "AWS_SECRET_ACCESS_KEY": "s"}},
		"file":      {env: map[string]string{"AWS_SHARED_CREDENTIALS_FILE": shared}},
		"role":      {asks: true},
		"none":      {env: map[string]string{"AWS_EC2_METADATA_DISABLED": "true"}, denied: true},
		"missing profile": {
			env:    map[string]string{"AWS_SHARED_CREDENTIALS_FILE": shared, "AWS_PROFILE": "other"},
			denied: true, cause: `shared credentials file: section "other"`,
		},
		"half a key": {
			env: map[string]string{"AWS_ACCESS_KEY_ID": "k"}, denied: true, cause: "its secret is missing",
		},
		"failing role": {
			env: map[string]string{"AWS_EC2_METADATA_SERVICE_ENDPOINT": failing.URL}, denied: true, cause: "403",
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, pair := range os.Environ() {
				name, _, _ := strings.Cut(pair, "=")
				if strings.HasPrefix(name, "AWS_") || strings.HasPrefix(name, "MINIO_") {
					t.Setenv(name, "")
				}
			}
			t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", metadata.URL)
			t.Setenv("AWS_SHARED_CREDENTIALS_FILE", shared+".absent")
			t.Setenv("AWS_CONFIG_FILE", shared+".absent")
			for name, value := range c.env {
				t.Setenv(name, value)
			}
			asked.Store(0)
			b := open(t, fmt.Sprintf(`"endpoint": %q, "bucket": %q`, s3test.NewFake(t).URL, s3test.Bucket))
			err := b.Put(t.Context(), "key", []byte("x"))
			if (err != nil) != c.denied || (asked.Load() > 0) != c.asks {
				t.Errorf("%v, after %d requests for metadata", err, asked.Load())
			}
			text := fmt.Sprint(err)
			if c.cause != "" && (!strings.Contains(text, "credentials from") || !strings.Contains(text, c.cause)) {
				t.Errorf("%v, want the provider's error with %q", err, c.cause)
			}
		})
	}
}

func TestInvalidSettingsAreRefusedWithoutTheirSecrets(t *testing.T) {
	t.Parallel()
	for _, members := range []string{
		``, `"bucket": "a"`, `"bucket": "abc", "secret_key": "hunter22"`, `"bucket": "abc", "access_key": "k"`,
		`"bucket": "abc", "access_key": "", "secret_key": ""`, `"bucket": "abc", "endpoint": "ftp://h"`,
		`"bucket": "abc", "endpoint": "http://h/bucket"`, `"bucket": "abc", "endpoint": "http://u:hunter22@h"`,
	} {
		_, err := conformance.Settings(t, table, "{"+members+"}")
		if err == nil || strings.Contains(err.Error(), "hunter") {
			t.Errorf("{%s}: %v", members, err)
		}
	}
}

func TestOnlyTheRequestedRangeIsAccepted(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(t *rapid.T) {
		total := rapid.Int64Range(1, 50).Draw(t, "total")
		offset, wanted := rapid.Int64Range(0, total-1).Draw(t, "offset"), rapid.IntRange(1, 60).Draw(t, "wanted")
		last := min(offset+int64(wanted), total) - 1
		for shift := range int64(2) {
			n, err := rangeSize(fmt.Sprintf("bytes %d-%d/%d", offset, last-shift, total), offset, wanted)
			if (err == nil) != (shift == 0) || err == nil && int64(n) != last-offset+1 {
				t.Fatalf("shift %d: %d, %v", shift, n, err)
			}
		}
	})
}

func FuzzRangeAndEndpoint(f *testing.F) {
	f.Add("bytes 5-9/10")
	f.Add("http://127.0.0.1:9000/")
	f.Fuzz(func(t *testing.T, text string) {
		if n, err := rangeSize(text, 5, 20); err == nil && (n < 1 || n > 20) {
			t.Errorf("%d bytes", n)
		}
		if u, err := parseEndpoint(text); err == nil && (u.Host == "" || u.User != nil) {
			t.Errorf("endpoint %v", u)
		}
	})
}
