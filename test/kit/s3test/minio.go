package s3test

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/trellismq/trellis/test/kit/freeport"
)

// MinIO starts a MinIO server with an empty [Bucket] and returns its URL. It skips the test if that is not installed.
func MinIO(tb testing.TB) string {
	tb.Helper()
	program, err := exec.LookPath("minio")
	if err != nil {
		tb.Skip("NOT TESTED: minio is missing")
	}
	dir, addr := tb.TempDir(), freeport.Addr(tb)
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		tb.Fatal(err)
	}
	defer log.Close()
	data := filepath.Join(dir, "data")
	cmd := exec.CommandContext(tb.Context(), program, "server", "--quiet", "--address", addr, data)
	cmd.Env = []string{
		"HOME=" + dir, "MINIO_ROOT_USER=" + AccessKey, "MINIO_ROOT_PASSWORD=" + SecretKey,
		"MINIO_UPDATE=off", "MINIO_BROWSER=off", // it contacts no other host, and opens no other port
	}
	cmd.Stdout = log
	cmd.Stderr = log
	if err := cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // it is killed when the test ends
	}()
	tb.Cleanup(func() { <-exited })
	transport := new(http.Transport)
	defer transport.CloseIdleConnections()
	client, err := minio.New(addr, &minio.Options{
		Creds: credentials.NewStaticV4(AccessKey, SecretKey, ""), MaxRetries: 1, Transport: transport,
	})
	if err != nil {
		tb.Fatal(err)
	}
	for deadline := time.Now().Add(3 * time.Minute); ; {
		err := client.MakeBucket(tb.Context(), Bucket, minio.MakeBucketOptions{})
		if err == nil || minio.ToErrorResponse(err).Code == minio.BucketAlreadyOwnedByYou {
			return "http://" + addr
		}
		select {
		case <-exited:
		case <-time.After(50 * time.Millisecond):
			if time.Now().Before(deadline) {
				continue
			}
		}
		output, _ := os.ReadFile(log.Name()) // only for the message
		tb.Fatalf("minio does not serve: %v\n%s", err, output)
	}
}
