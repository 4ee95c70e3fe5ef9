package archive

import (
	"archive/tar"
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
)

// Whatever happens to a real archive, reading it returns either a named error or exactly the original items.
func TestDamageIsNeverAccepted(t *testing.T) {
	t.Parallel()
	intact, err := os.ReadFile("../../../test/process/commands/testdata/account-backup/ORDERS/stream.arc.s2")
	if err != nil {
		t.Fatal(err)
	}
	want, err := list(intact)
	if err != nil || len(want) != 5 {
		t.Fatalf("%q, %v", want, err)
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		at := random.IntN(len(intact))
		if _, err := list(intact[:at]); !errors.Is(err, ErrTruncated) {
			t.Errorf("cut after %d bytes: %v", at, err)
		}
		damaged := slices.Clone(intact)
		damaged[at] ^= 1 << random.IntN(8)
		got, err := list(damaged)
		if !errors.Is(err, ErrMalformed) && !errors.Is(err, ErrTruncated) && (err != nil || !slices.Equal(got, want)) {
			t.Errorf("a bit of byte %d is flipped: %q, %v", at, got, err)
		}
	}
}

func TestMalformedEntriesAreRefused(t *testing.T) {
	t.Parallel()
	const begin, message = magic + "\x0a\x00\x00\x00\x02state.json{}", "\x01\x00\x05\x00\x00a"
	for want, content := range map[string]string{
		"message 5 follows message 5":             begin + message + message + "\x00\x00\x00\x00\x00",
		"an entry without a name after message 5": begin + message + "\x00\x00\x06\x00\x00",
	} {
		_, err := list(s2Frames(t, []byte(content)))
		if !errors.Is(err, ErrMalformed) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestUnfinishedTarIsRefused(t *testing.T) {
	t.Parallel()
	pack := func(names ...string) []byte {
		var out bytes.Buffer
		w := tar.NewWriter(&out)
		for _, name := range names {
			err := w.WriteHeader(&tar.Header{Name: name, Size: 2})
			if _, written := w.Write([]byte("{}")); err != nil || written != nil {
				t.Fatal(err, written)
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		return out.Bytes()
	}
	whole := pack("meta.inf", "meta.sum")
	if _, err := list(s2Frames(t, whole)); err != nil {
		t.Fatal(err)
	}
	for end := 512; end < len(whole); end += 256 {
		if _, err := list(s2Frames(t, whole[:end])); !errors.Is(err, ErrTruncated) {
			t.Errorf("cut after %d bytes: %v", end, err)
		}
	}
	if _, err := list(s2Frames(t, pack("meta.inf", "error.txt"))); !errors.Is(err, ErrMalformed) {
		t.Errorf("with the server's error in it: %v", err)
	}
}
