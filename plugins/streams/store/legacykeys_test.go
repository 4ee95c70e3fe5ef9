package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/sdk/textfile"
	"github.com/trellismq/trellis/test/kit/proptest"
)

// asUTF8InRelease012 converts the content of a file as release 0.12 did. It returns false if that refused it.
func asUTF8InRelease012(content []byte) ([]byte, bool) {
	for _, order := range []binary.ByteOrder{binary.LittleEndian, binary.BigEndian} {
		var units []uint16
		for i := 0; i+1 < len(content); i += 2 {
			units = append(units, order.Uint16(content[i:]))
		}
		isASCII := func(i int) bool { return i < len(units) && units[i] > 0 && units[i] < 0x80 }
		switch {
		case len(content) >= 4 && order.Uint32(content) == 0xfeff:
			return nil, false
		case len(units) > 0 && units[0] == 0xfeff, isASCII(0) && isASCII(1):
			runes := utf16.Decode(units)
			return []byte(string(runes)), len(content)%2 == 0 && slices.Equal(utf16.Encode(runes), units)
		}
	}
	return content, true
}

// keysInRelease012 returns the key that release 0.12 read from a file, followed by its previous keys.
func keysInRelease012(content []byte) [][]byte {
	raw := bytes.TrimSpace(content)
	marked, isText := asUTF8InRelease012(content)
	var text []byte
	for line := range bytes.Lines(marked) {
		text = append(text, bytes.TrimLeft(line, "\ufeff")...)
	}
	text = bytes.TrimSpace(text)
	if !isText || bytes.Equal(text, raw) {
		return [][]byte{raw}
	}
	return [][]byte{text, raw}
}

func checkKeyFile(t interface{ Fatalf(string, ...any) }, path string, content []byte) {
	read := func(content []byte) ([][]byte, error) {
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatalf("%v", err)
		}
		var m seal.Master
		err := readKeyFile(&m, path)
		return append([][]byte{m.Key}, m.Previous...), err
	}
	want := keysInRelease012(content)
	got, err := read(content)
	if errors.Is(err, textfile.ErrNoMark) && strings.HasSuffix(err.Error(), "save the file as UTF-8") {
		saved, _ := asUTF8InRelease012(content)
		got, err = read(saved)
		got, want = got[:1], want[:1] // the bytes of the UTF-16 file are gone
	}
	if err != nil || !slices.EqualFunc(got, want, bytes.Equal) {
		t.Fatalf("%q gives the keys %q and the error %v, want %q", content, got, err, want)
	}
}

func TestAKeyFileGivesTheKeyOfRelease012OrARemedyThatDoes(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "key")
	// Marks, characters of both byte orders, halves of a surrogate pair, U+FFFD and white space.
	parts := []string{
		"\xff\xfe", "\xfe\xff", "\ufeff", "a\x00", "\x00a", "\x00\x00", "\x3d\xd8", "\x00\xde", "\xd8\x3d", "\xde\x00",
		"\xfd\xff", "\xff\xfd", "\ufffd", "\n\x00", "\x00\n", "\n", " ", "a", "\x00", "\xe9",
	}
	for _, first := range parts {
		for _, second := range parts {
			checkKeyFile(t, path, []byte(first+second))
		}
	}
	proptest.Check(t, func(t *rapid.T) {
		start := rapid.SampledFrom([]string{"", "\xff\xfe", "\xfe\xff", "a\x00b\x00", "\x00a\x00b"}).Draw(t, "start")
		middle := strings.Join(rapid.SliceOfN(rapid.SampledFrom(parts), 0, 8).Draw(t, "middle"), "")
		checkKeyFile(t, path, append([]byte(start+middle), rapid.SliceOf(rapid.Byte()).Draw(t, "end")...))
	})
}

func FuzzKeyFile(f *testing.F) {
	for _, seed := range []string{"key\n", "\xff\xfek\x00\x00\x00", "k\x00e\x00y\x00", "k\x00e\x00\x00\xd8"} {
		f.Add([]byte(seed))
	}
	path := filepath.Join(f.TempDir(), "key")
	f.Fuzz(func(t *testing.T, content []byte) { checkKeyFile(t, path, content) })
}
