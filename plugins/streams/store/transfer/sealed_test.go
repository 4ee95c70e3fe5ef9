package transfer

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/plugins/streams/store/seal"
	"github.com/trellismq/trellis/test/kit/proptest"
)

var backupKey = []byte("the key")

func sealedFile(cipher seal.Cipher, clear []byte, writeSize int) []byte {
	var file bytes.Buffer
	s := Seal{Store: "vault", Master: &seal.Master{Key: backupKey, Cipher: cipher}}
	err := s.write(&file, func(to io.Writer) error {
		_, err := io.CopyBuffer(to, struct{ io.Reader }{bytes.NewReader(clear)}, make([]byte, writeSize))
		return err
	})
	if err != nil {
		panic(err)
	}
	return file.Bytes()
}

func unsealAll(file []byte, keys ...[]byte) ([]byte, error) {
	return io.ReadAll(Unsealed(bytes.NewReader(file), KeysOf(keys...)))
}

func TestSealedBackupOpensOnlyWholeAndWithItsKey(t *testing.T) {
	t.Parallel()
	proptest.Check(t, func(r *rapid.T) {
		size := rapid.SampledFrom([]int{0, 100, pieceSize - 1, pieceSize, 2*pieceSize + 1}).Draw(r, "size")
		clear := bytes.Repeat([]byte("secret"), size/6+1)[:size]
		cipher := rapid.SampledFrom([]seal.Cipher{seal.AES, seal.ChaCha}).Draw(r, "cipher")
		file := sealedFile(cipher, clear, rapid.IntRange(1000, 3*pieceSize).Draw(r, "write"))
		if got, err := unsealAll(file, []byte("later"), backupKey); err != nil || !bytes.Equal(got, clear) {
			r.Fatalf("%d of %d bytes: %v", len(got), size, err)
		}
		if bytes.Contains(file, []byte("secret")) {
			r.Fatal("the file has the clear text")
		}
		_, err := unsealAll(file, []byte("later"))
		if missing, ok := errors.AsType[*MissingKeyError](err); !ok || missing.Store != "vault" {
			r.Fatalf("with another key: %v", err)
		}
		at := rapid.IntRange(len(sealedMagic), len(file)-1).Draw(r, "at")
		altered := bytes.Clone(file)
		altered[at] ^= 1
		for _, damaged := range [][]byte{file[:at], altered, append(bytes.Clone(file), 0)} {
			if _, err := unsealAll(damaged, backupKey); !errors.Is(err, ErrDamagedBackup) {
				r.Fatalf("damage at %d: %v", at, err)
			}
		}
	})
}

func FuzzUnseal(f *testing.F) {
	f.Add(sealedFile(seal.AES, []byte("clear"), 2))
	f.Fuzz(func(t *testing.T, file []byte) {
		got, err := unsealAll(file, backupKey)
		if err == nil && bytes.HasPrefix(file, []byte(sealedMagic)) && string(got) != "clear" {
			t.Errorf("a forged file opens as %q", got)
		}
	})
}
