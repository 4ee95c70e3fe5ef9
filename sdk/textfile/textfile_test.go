package textfile_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/trellismq/trellis/sdk/textfile"
)

func inUTF16(text string, order binary.AppendByteOrder) (data []byte) {
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return data
}

func stream(data []byte) ([]byte, error) {
	r, err := textfile.NewReader(iotest.OneByteReader(bytes.NewReader(data)))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

func TestEveryEncodingGivesTheSameText(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	alphabet := []rune("a=\"\r\n é€😀\ufffd")
	for range 100 {
		text := "ab"
		for range random.IntN(300) {
			text += string(alphabet[random.IntN(len(alphabet))])
		}
		for _, data := range [][]byte{
			[]byte(text), []byte("\ufeff" + text),
			inUTF16("\ufeff"+text, binary.LittleEndian), inUTF16("\ufeff"+text, binary.BigEndian),
		} {
			for _, decode := range []func([]byte) ([]byte, error){textfile.Decode, textfile.DecodeWithNUL, stream} {
				if got, err := decode(data); err != nil || string(got) != text {
					t.Fatalf("%q: got %q, %v; want %q", data, got, err, text)
				}
			}
		}
	}
}

func TestOnlyByteOrderMarksAreRemoved(t *testing.T) {
	t.Parallel()
	for data, want := range map[string]string{
		"": "", "a": "a", "\xff\xfe": "", "caf\xe9": "caf\xe9", "\ufeff\xe9": "\xe9",
		"\ufeffa\n\ufeffb\n": "a\nb\n", "a\ufeffb": "a\ufeffb",
	} {
		if got, err := textfile.Decode([]byte(data)); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v; want %q", data, got, err, want)
		}
	}
}

func TestUnreadableEncodingsAreNamed(t *testing.T) {
	t.Parallel()
	for data, want := range map[string]string{
		"\xff\xfe\x00\x00a\x00\x00\x00": "UTF-32",
		"\x00\x00\xfe\xff\x00\x00\x00a": "UTF-32",
		"a\x00b\x00":                    "UTF-16 without a byte-order mark",
		"\x00a\x00b":                    "UTF-16 without a byte-order mark",
		"\xff\xfea\x00b":                "malformed UTF-16",
		"\xff\xfe\x00\xd8a\x00":         "malformed UTF-16",
		"\xfe\xff\xd8\x00":              "malformed UTF-16",
		"\xfe\xff\xff\xfd\xd8\x00":      "malformed UTF-16", // after a real U+FFFD
	} {
		for _, decode := range []func([]byte) ([]byte, error){textfile.Decode, textfile.DecodeWithNUL, stream} {
			_, err := decode([]byte(data))
			if !errors.Is(err, textfile.ErrEncoding) || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %v, want %q", data, err, want)
			}
		}
	}
}

func TestNULIsRefusedUnlessTheCallerExpectsIt(t *testing.T) {
	t.Parallel()
	const text = "abc\x00d"
	for _, data := range [][]byte{[]byte(text), inUTF16("\ufeff"+text, binary.LittleEndian)} {
		if _, err := textfile.Decode(data); !errors.Is(err, textfile.ErrEncoding) {
			t.Errorf("Decode of %q: %v", data, err)
		}
		if before, err := stream(data); string(before) != "abc" || !errors.Is(err, textfile.ErrEncoding) {
			t.Errorf("NewReader of %q: %q, %v", data, before, err)
		}
		if got, err := textfile.DecodeWithNUL(data); string(got) != text || err != nil {
			t.Errorf("DecodeWithNUL of %q: %q, %v", data, got, err)
		}
	}
}

func TestFilesAboveTheLimitAreRefused(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte("12345"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := textfile.ReadRaw(path, 5); err != nil || string(got) != "12345" {
		t.Errorf("at the limit: got %q, %v", got, err)
	}
	paths := []string{path}
	if runtime.GOOS != "windows" {
		paths = append(paths, "/dev/zero") // has no size
	}
	for _, path := range paths {
		_, err := textfile.ReadRaw(path, 4)
		want := "read " + path + ": file is too large: the limit is 4 bytes"
		if !errors.Is(err, textfile.ErrTooLarge) || err.Error() != want {
			t.Errorf("%s: got %v", path, err)
		}
	}
}

func FuzzDecode(f *testing.F) {
	for _, seed := range []string{"a", "\ufeffa\n\ufeffb", "\xff\xfea\x00=\xd8\x00\xde", "\xfe\xff\x00a", "a\x00b\x00"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		whole, err := textfile.Decode(data)
		streamed, streamErr := stream(data)
		if (err == nil) != (streamErr == nil) {
			t.Fatalf("Decode: %v; NewReader: %v", err, streamErr)
		}
		if err != nil {
			return
		}
		if bytes.HasPrefix(whole, []byte("\ufeff")) || utf8.Valid(streamed) && !utf8.Valid(whole) {
			t.Errorf("Decode gives %q", whole)
		}
		if !bytes.Contains(streamed, []byte("\ufeff")) && !bytes.Equal(whole, streamed) {
			t.Errorf("Decode gives %q, NewReader %q", whole, streamed)
		}
	})
}
