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

// Artefact is a plugin as the configuration names it.
type Artefact struct {
	// Name is what logs and listings call the plugin, such as "transform redact".
	Name string
	// Location is the path of a program or a module, or an address.
	Location string
	// Sum is the digest that the file must have, by SumOption; the zero Sum is any.
	Sum Sum
	// Settings are those of the runtime, by its own table: what is written beside the
	// location. They are not the driver's.
	Settings *option.Settings
	// Log takes what the runtime has to say, and what the plugin prints.
	Log *slog.Logger
	// Cache is a folder for what can be made again, such as compiled code. It is shared by
	// all plugins, and empty when there is none.
	Cache string
}

// Sum is the SHA-256 of a file.
type Sum [sha256.Size]byte

// ErrSum is returned for a file that is not what the configuration pins.
var ErrSum = errors.New("checksum mismatch")

// ParseSum reads 64 hexadecimal digits.
func ParseSum(text string) (Sum, error) {
	bytes, err := hex.DecodeString(text)
	if err != nil || len(bytes) != sha256.Size {
		return Sum{}, fmt.Errorf("%q is not a SHA-256 digest, expected %d hexadecimal digits", text, 2*sha256.Size)
	}
	return Sum(bytes), nil
}

// String is the form that ParseSum reads.
func (s Sum) String() string { return hex.EncodeToString(s[:]) }

// SumOption pins an artefact's file. It is a row in the tables of runtimes that read one.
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

// Read returns what the artefact's file holds, and its digest. The error is an ErrSum when
// that is not the pinned one.
func (a *Artefact) Read() ([]byte, Sum, error) {
	content, err := os.ReadFile(a.Location)
	if err != nil {
		return nil, Sum{}, err
	}
	sum := Sum(sha256.Sum256(content))
	return content, sum, a.check(sum)
}

// Digest is Read for a file that may be large, of which only the digest matters.
func (a *Artefact) Digest() (Sum, error) {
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
