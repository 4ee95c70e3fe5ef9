package configured

import (
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/sdk/option"
)

// sectionDigestSize is small, so that a digest tells sections apart, and yet fits many guesses at a password.
const sectionDigestSize = 3

// sectionOptions has the top-level options of each section, apart from the stores.
var sectionOptions = map[string][]string{
	"transforms":     {"transforms"},
	"authentication": {"authorization", "auth", "no_auth_user"},
	"accounts":       {"accounts", "account_templates", "system_account", "mappings"},
}

// SectionDigests returns a digest of each section that the servers of a cluster should have in common, by name. It
// ignores the order of members and users, and the folders of files. It returns nil for options without a file.
func SectionDigests(o *config.Options) map[string]string {
	if o.Written == nil {
		return nil
	}
	bySection := make(map[string][]string)
	if JetStream(o) {
		bySection["stores"] = storeLines(o.Storage)
	}
	for section, names := range sectionOptions {
		bySection[section] = nil
		for _, field := range o.Written.Written().Fields {
			if row := config.Table().Lookup(field.Key); row != nil && slices.Contains(names, row.Name) {
				bySection[section] = appendLines(bySection[section], row.Name, row.Table, field.Value)
			}
		}
	}
	digests := make(map[string]string)
	for section, lines := range bySection {
		slices.Sort(lines)
		sum := sha256.Sum256([]byte(strings.Join(lines, "\n")))
		digests[section] = fmt.Sprintf("%x", sum[:sectionDigestSize])
	}
	return digests
}

// appendLines appends one line for each value within v. A list of one value equals that value. The table, which may be
// nil, has the options of v or of its named entries.
func appendLines(lines []string, path string, table *option.Table, v *option.Value) []string {
	key := path[strings.LastIndexByte(path, '.')+1:]
	switch {
	case v.Kind == option.Map:
		for _, field := range v.Fields {
			switch row := table.Lookup(field.Key); {
			case row == nil: // a name, in which case counts
				lines = appendLines(lines, path+"."+field.Key, table, field.Value)
			case !isDefault(row, field.Value):
				lines = appendLines(lines, path+"."+row.Name, row.Table, field.Value)
			}
		}
	case v.Kind == option.List && len(v.List) == 1:
		return appendLines(lines, path, table, v.List[0])
	case v.Kind == option.List:
		for i, item := range v.List {
			own := slices.Sorted(slices.Values(appendLines(nil, key, table, item)))
			if isOrdered(key) {
				own = append(own, fmt.Sprint(i))
			}
			lines = append(lines, fmt.Sprintf("%s %x", path, sha256.Sum256([]byte(strings.Join(own, "\n")))))
		}
	default:
		return append(lines, fmt.Sprintf("%s %q", path, usualSpelling(key, v)))
	}
	return lines
}

// isDefault reports whether writing a value is known to equal leaving its option out.
func isDefault(row *option.Option, v *option.Value) bool {
	switch v.Kind {
	case option.Int:
		isUnset := v.Int == 0 && (row.ZeroIsDefault || row.Name == "order")
		return isUnset || row.Default == v.Int
	case option.Bool:
		return row.Default == v.Bool
	case option.String:
		return row.Default == v.Text
	}
	return false
}

// usualSpelling returns one text for the ways to write a value.
func usualSpelling(key string, v *option.Value) string {
	duration, err := time.ParseDuration(v.Text)
	switch {
	case v.Kind != option.String:
		return string(option.WriteJSON(v).Text)
	case namesFile(key):
		return filepath.Base(v.Text)
	case key == "jetstream":
		return fmt.Sprint(strings.HasPrefix(strings.ToLower(v.Text), "enable"))
	case err == nil:
		return fmt.Sprint(duration.Seconds())
	}
	return v.Text
}

func isOrdered(key string) bool {
	return !slices.Contains([]string{"users", "allow", "deny", "subjects", "except", "exports", "imports"}, key)
}

func namesFile(key string) bool {
	return slices.Contains([]string{"wasm", "script", "process", "file", "dir"}, key) || strings.HasSuffix(key, "_file")
}

// storeLines has the roles, and each store's driver and whether it is sealed. Places and keys are each server's own.
func storeLines(storage *option.Value) (lines []string) {
	if storage == nil {
		return nil
	}
	for _, entry := range storage.Fields {
		if entry.Value.Kind != option.Map {
			lines = appendLines(lines, strings.ToLower(entry.Key), nil, entry.Value)
			continue
		}
		lines = append(lines, entry.Key)
		for _, field := range entry.Value.Fields {
			switch key := strings.ToLower(field.Key); key {
			case "driver":
				lines = appendLines(lines, entry.Key+"."+key, nil, field.Value)
			case "seal":
				lines = append(lines, entry.Key+"."+key)
			}
		}
	}
	return lines
}
