package artefact

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/trellismq/trellis/sdk/option"
)

// Artefact is a plugin as it is configured.
type Artefact struct {
	// Name is the plugin's name in logs and listings, such as "transform redact".
	Name string
	// Location is the path of a program or a module, or an address.
	Location string
	// Content, unless it is empty, replaces the file. Location is then only a label, and must not be opened.
	Content string
	// Sum is the digest that the file must have, from SumOption. The zero Sum accepts any file.
	Sum Sum
	// Settings are the runtime's settings, which are written next to the location and validated by the runtime's table.
	// They are not the driver's settings.
	Settings *option.Settings
	// Log receives the runtime's log entries and the plugin's output.
	Log *slog.Logger
	// Cache is a directory for data that can be regenerated, such as compiled code. All plugins share it. It is empty
	// if there is none.
	Cache string
}

// Sum is the SHA-256 of a file.
type Sum [sha256.Size]byte

// ErrSum means that a file does not have the digest that the configuration pins.
var ErrSum = errors.New("checksum mismatch")

// ParseSum parses 64 hexadecimal digits. It refuses the zero Sum, which would accept any file.
func ParseSum(text string) (Sum, error) {
	bytes, err := hex.DecodeString(text)
	if err != nil || len(bytes) != sha256.Size {
		return Sum{}, fmt.Errorf("%q is not a SHA-256 digest, expected %d hexadecimal digits", text, 2*sha256.Size)
	}
	if Sum(bytes) == (Sum{}) {
		return Sum{}, errors.New("a digest of only zeros is not a SHA-256 digest of any file")
	}
	return Sum(bytes), nil
}

// String returns the digest in hexadecimal digits.
func (s Sum) String() string { return hex.EncodeToString(s[:]) }

// SumOption pins the digest of an artefact's file. Runtimes that read a file add it to their tables.
var SumOption = option.Custom("sha256", option.TypeText, func(n *option.Node) Sum {
	if n.Kind() != option.String {
		n.Errorf("expected sha256 to be a string, got %s", n.TypeName())
		return Sum{}
	}
	sum, err := ParseSum(n.Value.Text)
	if err != nil {
		n.Errorf("%v", err)
	}
	return sum
}).Doc("Required SHA-256 digest of the file, as printed by sha256sum.")

// Read returns the content and the digest of the artefact's file. The error wraps ErrSum if the digest is not the
// pinned one.
func (a *Artefact) Read() ([]byte, Sum, error) {
	content := []byte(a.Content)
	if a.Content == "" {
		var err error
		content, err = os.ReadFile(a.Location)
		if err != nil {
			return nil, Sum{}, err
		}
	}
	sum := Sum(sha256.Sum256(content))
	return content, sum, a.check(sum)
}

// Digest is like Read, but returns only the digest and does not hold the file in memory.
func (a *Artefact) Digest() (Sum, error) {
	if a.Content != "" {
		_, sum, err := a.Read()
		return sum, err
	}
	file, err := os.Open(a.Location)
	if err != nil {
		return Sum{}, err
	}
	defer file.Close() //nolint:errcheck // it was only read
	hash := sha256.New()
	if _, err := io.Copy(hash, file); err != nil {
		return Sum{}, err
	}
	sum := Sum(hash.Sum(nil))
	return sum, a.check(sum)
}

func (a *Artefact) check(sum Sum) error {
	if a.Sum != (Sum{}) && sum != a.Sum {
		return fmt.Errorf("%s: %w: got SHA-256 %s, expected %s", a.Location, ErrSum, sum, a.Sum)
	}
	return nil
}
