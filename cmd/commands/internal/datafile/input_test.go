package datafile

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"pgregory.net/rapid"

	"github.com/trellismq/trellis/test/kit/proptest"
)

func compress(format string, content []byte) []byte {
	var packed bytes.Buffer
	var w io.WriteCloser = gzip.NewWriter(&packed)
	switch format {
	case "":
		return content
	case "zstd":
		w, _ = zstd.NewWriter(&packed, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(zstd.MinWindowSize))
	}
	_, _ = w.Write(content)
	_ = w.Close()
	return packed.Bytes()
}

func keptPipe(ctx context.Context, stored []byte) (*Input, error) {
	in, err := Open(ctx, Standard, bytes.NewReader(stored))
	if err != nil {
		return nil, err
	}
	return in, in.Keep(Place{})
}

func TestKeptPipeReadsLikeItsContent(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(r *rapid.T) {
		content := append([]byte("data"), rapid.SliceOfN(rapid.Byte(), 0, 200).Draw(r, "content")...)
		format := rapid.SampledFrom([]string{"", "gzip", "zstd"}).Draw(r, "format")
		in, err := keptPipe(t.Context(), compress(format, content))
		if err != nil {
			r.Fatal(err)
		}
		defer in.Close()
		at := in.ReaderAt()
		for range 5 {
			offset, size := rapid.Int64Range(0, 210).Draw(r, "offset"), rapid.Int64Range(1, 50).Draw(r, "size")
			want, _ := io.ReadAll(io.NewSectionReader(bytes.NewReader(content), offset, size))
			if got, err := io.ReadAll(io.NewSectionReader(at, offset, size)); err != nil || !bytes.Equal(got, want) {
				r.Fatalf("read %q, %v; want %q", got, err, want)
			}
		}
	})
}

func TestZstdWithALongWindowIsRefusedWithItsRemedy(t *testing.T) {
	t.Parallel()
	const packed = "\x28\xb5\x2f\xfd\x00\xa0\x21\x00\x00data" // a window of 1 GiB, and one raw block
	in, err := keptPipe(t.Context(), []byte(packed))
	if err == nil {
		defer in.Close()
		_, err = in.ReaderAt().ReadAt(make([]byte, 4), 0)
	}
	if err == nil || !strings.Contains(err.Error(), "zstd -d --long=31") {
		t.Errorf("the error is %v", err)
	}
}

func FuzzInput(f *testing.F) {
	for _, format := range []string{"", "gzip", "zstd"} {
		f.Add(compress(format, []byte("data")))
	}
	f.Fuzz(func(t *testing.T, stored []byte) {
		in, err := keptPipe(t.Context(), stored)
		if err != nil {
			return
		}
		defer in.Close()
		const limit = 1 << 20
		from, err := in.Reader()
		if err != nil {
			return
		}
		first, err := io.ReadAll(io.LimitReader(from, limit))
		second, _ := io.ReadAll(io.NewSectionReader(in.ReaderAt(), 0, limit))
		if err == nil && !bytes.Equal(first, second) {
			t.Errorf("read %q, and then %q", first, second)
		}
	})
}

func TestSpoolHoldsNoPlainText(t *testing.T) {
	t.Parallel()
	spool, err := NewSpool(Place{})
	if err != nil {
		t.Fatal(err)
	}
	defer spool.Close()
	secret := []byte("confidential order")
	if _, err := spool.Write(secret); err != nil {
		t.Fatal(err)
	}
	if stored, err := io.ReadAll(spool.file); err != nil || len(stored) != len(secret) || bytes.Equal(stored, secret) {
		t.Errorf("the file has %q, %v", stored, err)
	}
}

func TestSilentPeerDoesNotOutlastTheCommand(t *testing.T) {
	t.Parallel()
	reader, writer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	defer writer.Close()
	silent, _ := io.Pipe()
	defer silent.Close() //nolint:errcheck // it never fails
	ctx, cancel := context.WithCancel(t.Context())
	err = WriteStandard(ctx, writer, nil, func(out *Output) error {
		go func() {
			_, _ = reader.Read(make([]byte, 1))
			cancel()
		}()
		_, err := out.Write(make([]byte, 4<<20))
		return err
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("writing: %v", err)
	}
	if _, err := Open(ctx, Standard, silent); !errors.Is(err, context.Canceled) {
		t.Errorf("reading: %v", err)
	}
}
