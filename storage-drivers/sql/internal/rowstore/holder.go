package rowstore

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/trellismq/trellis/internal/base/printable"
	"github.com/trellismq/trellis/sdk/storage/claim"
)

// holder is the column "holder" of the store's row. It identifies one Open and all of its Reopens. The epoch cannot do
// that: a Reopen whose commit is not confirmed may have raised it, and after a failover two servers can arrive at the
// same one.
type holder struct {
	pid     int
	machine string
	token   string // see newToken and holderKind
	// answers is set if the holder answers questions; see vacancy.go. Those of release 0.9 and earlier do not.
	answers bool
	pids    string // a digest of pidSpace, or ""
	key     string // a digest of the claim's key, or ""
}

func newHolder(c claim.Claim) holder {
	machine, err := os.Hostname()
	if err != nil {
		machine = "unknown host"
	}
	h := holder{pid: os.Getpid(), machine: machine, token: newToken()}
	if c.Role != claim.None {
		h.token += string(kindOf(c))
		h.answers = true
		h.pids = digest(pidSpace())
		h.key = digest(c.Key)
	}
	return h
}

// holderKind is the end of a holder's token, after tokenSize characters. Release 0.10 accepts a token of any length,
// but no further field in the column.
type holderKind string

const (
	unknownKind holderKind = ""  // its host is of release 0.10 or earlier
	serverKind  holderKind = "S" // a server that says when it is shutting down
	commandKind holderKind = "C" // a command, which ends by itself
)

func kindOf(c claim.Claim) holderKind {
	switch {
	case c.Role == claim.Command:
		return commandKind
	case c.AnnouncesShutdown:
		return serverKind
	}
	return unknownKind
}

func (h holder) kind() holderKind { return holderKind(h.token[min(len(h.token), tokenSize):]) }

// digest shortens a text that is only compared. It keeps an empty one.
func digest(text string) string {
	if text == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:16])
}

// String returns the value of the column.
func (h holder) String() string {
	text := fmt.Sprintf("process %d on %s (%s)", h.pid, h.machine, h.token)
	if h.answers {
		text += fmt.Sprintf(" pids=%s key=%s", h.pids, h.key)
	}
	return text
}

var holderForm = regexp.MustCompile(
	`^process ([1-9][0-9]{0,8}) on (.*) \(([A-Z2-7]+)\)( pids=([0-9a-f]*) key=([0-9a-f]*))?$`)

// parseHolder returns false for a text of another form, and then a holder that does not answer.
func parseHolder(text string) (holder, bool) {
	parts := holderForm.FindStringSubmatch(text)
	if parts == nil {
		return holder{}, false
	}
	pid, _ := strconv.Atoi(parts[1]) // it has at most nine digits
	return holder{
		pid: pid, machine: parts[2], token: parts[3], answers: parts[4] != "", pids: parts[5], key: parts[6],
	}, true
}

// holderName returns the part of the column that means something to an operator.
func holderName(text string) string {
	if h, ok := parseHolder(text); ok {
		text = fmt.Sprintf("process %d on %s", h.pid, h.machine)
	}
	return printable.Line(text)
}

// hasKey reports whether the holder's claim had a key, which is not empty.
func (h holder) hasKey(key string) bool { return key != "" && h.key == digest(key) }

// givesWay reports whether a claim succeeds the holder without asking it.
func (h holder) givesWay(c claim.Claim) bool {
	return slices.ContainsFunc(strings.Split(c.Succeeds, "\n"), h.hasKey)
}

// seesEnded reports whether this process can see that the process of another holder is gone.
func (h holder) seesEnded(other holder) bool {
	return h.pids != "" && h.pids == other.pids && hasEnded(other.pid)
}
