package accounthash

import (
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
)

const base62 = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"

// Of returns the eight-character hash that NATS uses for the name of a server or account.
func Of(name string) string {
	sum := sha256.Sum256([]byte(name))
	hash := sum[:8]
	for i, b := range hash {
		hash[i] = base62[int(b)%len(base62)]
	}
	return string(hash)
}

var function = regexp.MustCompile(`^\{\{\s*[aA]ccount-[hH]ash([a-zA-Z-]*)\s*\((.*)\)\s*\}\}$`)

// Names are the accounts that the functions stand for. The function of an empty name is not available.
type Names struct {
	Own        string // {{account-hash()}}
	Import     string // {{account-hash-import()}}
	LeafRemote string // {{account-hash-leaf-remote()}}
}

// Replace returns a subject with hashes in place of the functions. A queue group may follow the subject.
func (n Names) Replace(entry string) (string, error) {
	if !strings.Contains(entry, "{{") {
		return entry, nil
	}
	names := map[string]string{"": n.Own, "-import": n.Import, "-leaf-remote": n.LeafRemote}
	tokens := strings.Split(entry, ".")
	for i, token := range tokens {
		end := strings.LastIndex(token, "}}") + len("}}")
		if end < len("}}") {
			continue
		}
		call := function.FindStringSubmatch(token[:end])
		if call == nil {
			continue
		}
		name := names[strings.ToLower(call[1])]
		if name == "" || strings.TrimSpace(call[2]) != "" {
			return "", fmt.Errorf("the function %q is not available in %q: write the hash itself", call[0], entry)
		}
		tokens[i] = Of(name) + token[end:]
	}
	return strings.Join(tokens, "."), nil
}

// ReplaceAll is Replace for a list, which it does not modify.
func (n Names) ReplaceAll(entries []string) (replaced []string, err error) {
	for _, entry := range entries {
		entry, err = n.Replace(entry)
		if err != nil {
			return nil, err
		}
		replaced = append(replaced, entry)
	}
	return replaced, nil
}
