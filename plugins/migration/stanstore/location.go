package stanstore

import (
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
)

// Folder holds the file store within the configured directory. It is inside because that directory is often a mount
// point, and its name is not a valid channel name, so it cannot collide with a channel folder of the old server.
const Folder = "trellis..data"

// Dir returns the directory of the file driver for the option dir.
func Dir(dir string) string { return filepath.Join(dir, Folder) }

// DSN returns the connection string for the option source. It drops readTimeout and writeTimeout for PostgreSQL:
// nats-streaming-server handles them itself, and the database would refuse them.
func DSN(driver, source string) string {
	if driver != "postgres" {
		return source
	}
	if !strings.HasPrefix(source, "postgres://") && !strings.HasPrefix(source, "postgresql://") {
		// Quoted values match too, so that text inside them is skipped.
		setting := regexp.MustCompile(`\w+\s*=\s*('(\\.|[^'\\])*'|\S*)`)
		return strings.TrimSpace(setting.ReplaceAllStringFunc(source, func(pair string) string {
			if key, _, _ := strings.Cut(pair, "="); isTimeout(strings.TrimSpace(key)) {
				return ""
			}
			return pair
		}))
	}
	address, text, _ := strings.Cut(source, "?")
	query, err := url.ParseQuery(text)
	if err != nil {
		return source // the driver reports the error
	}
	for key := range query {
		if isTimeout(key) {
			delete(query, key)
		}
	}
	return strings.TrimSuffix(address+"?"+query.Encode(), "?")
}

func isTimeout(key string) bool { return key == "readTimeout" || key == "writeTimeout" }
