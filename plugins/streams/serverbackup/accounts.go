package serverbackup

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/abspath"
	"github.com/trellismq/trellis/internal/base/fsync"
)

// accountFileName matches the files of the resolver: a JWT, one that was deleted or has expired, and a request to
// delete accounts. The directory may hold others, such as keys. See package jwt of the authenticators.
var accountFileName = regexp.MustCompile(`^(A[A-Z2-7]{55,110}\.jwt(\.deleted|\.expired)?|[\w-]+\.deletion)$`)

// AccountFile is a file in the directory of the account resolver.
type AccountFile struct {
	Name    string `json:"name"`
	Content []byte `json:"content"`
}

// ResolverDir returns the directory in which the server keeps account JWTs, or "".
func ResolverDir(o *config.Options) string {
	if o.Operator.Resolver == nil || !configured.OperatorMode(o) {
		return ""
	}
	return o.Operator.Resolver.Dir
}

func (w *writer) writeAccounts() error {
	entry, err := w.create(accountsEntry)
	if err != nil || !configured.OperatorMode(w.Options) {
		return err
	}
	if r := w.Options.Operator.Resolver; r == nil || r.Dir == "" {
		w.LeaveOut("the account JWTs: the resolver has no directory")
		return nil
	}
	dir, err := abspath.Of(ResolverDir(w.Options))
	if err != nil {
		return err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	lines := json.NewEncoder(entry)
	for _, file := range files {
		if !accountFileName.MatchString(file.Name()) {
			continue
		}
		content, err := os.ReadFile(filepath.Join(dir, file.Name()))
		if errors.Is(err, fs.ErrNotExist) { // the server has just removed it
			continue
		}
		if err == nil {
			err = lines.Encode(AccountFile{Name: file.Name(), Content: content})
		}
		if err != nil {
			return err
		}
		w.manifest.Accounts++
	}
	return nil
}

// eachAccountFile decodes the entry of the accounts.
func eachAccountFile(entry io.Reader, use func(AccountFile) error) error {
	for lines := json.NewDecoder(entry); ; {
		var file AccountFile
		switch err := lines.Decode(&file); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return damaged(fmt.Errorf("the account JWTs: %w", err))
		case !accountFileName.MatchString(file.Name):
			return damaged(fmt.Errorf("%.80q is not a file of the account resolver", file.Name))
		}
		if err := use(file); err != nil {
			return err
		}
	}
}

// RestoreAccounts adds the files of the backup to a resolver's directory, and returns how many it has written.
// It replaces only older ones, so that it takes back no revocation or deletion. backup has what [Scan] has read.
func (a *Archive) RestoreAccounts(backup io.ReaderAt, dir string) (written int, _ error) {
	if err := fsync.MkdirAll(dir, 0o700); err != nil {
		return 0, err
	}
	var live string // the latest JWT; the files are sorted, so it directly precedes its tombstones
	err := eachAccountFile(a.accounts.in(backup), func(file AccountFile) error {
		path := filepath.Join(dir, file.Name)
		switch extension := filepath.Ext(path); {
		case extension == ".jwt":
			live = path
		case extension != ".deletion" && path != live+extension:
			if err := removeUnlessNewer(strings.TrimSuffix(path, extension), issuedAt(file.Content)); err != nil {
				return err
			}
		}
		for _, suffix := range []string{"", ".deleted", ".expired"} {
			existing, err := os.ReadFile(path + suffix)
			if errors.Is(err, fs.ErrNotExist) {
				continue
			}
			if err != nil || issuedAt(existing) >= issuedAt(file.Content) {
				return err
			}
		}
		written++
		return fsync.WriteShared(path, file.Content)
	})
	return written, err
}

// removeUnlessNewer deletes a JWT that a tombstone supersedes. The server would prefer it to the tombstone.
func removeUnlessNewer(path string, issued int64) error {
	existing, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil || issuedAt(existing) > issued {
		return err
	}
	return errors.Join(os.Remove(path), fsync.Dir(filepath.Dir(path)))
}

// issuedAt returns when a JWT was issued, in Unix seconds, or 0 for any other text. The server checks its signature.
func issuedAt(token []byte) int64 {
	parts := bytes.Split(token, []byte("."))
	if len(parts) != 3 {
		return 0
	}
	var claims struct {
		Issued int64 `json:"iat"`
	}
	text, err := base64.RawURLEncoding.AppendDecode(nil, parts[1])
	if err != nil || json.Unmarshal(text, &claims) != nil {
		return 0
	}
	return claims.Issued
}
