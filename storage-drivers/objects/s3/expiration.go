package s3

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// expirationLayouts has the forms of an Expiration, once its zone is numeric and without a space before it. Each also
// takes fractions of a second.
var expirationLayouts = func() (layouts []string) {
	for _, local := range []string{
		"2006-01-02T15:04:05", "2006-01-02 15:04:05", "2006-01-02T15:04", "2006-01-02 15:04", "20060102T150405",
		"Mon, 2 Jan 2006 15:04:05",
	} {
		layouts = append(layouts, local+"-07:00", local+"-0700", local+"-07")
	}
	return append(layouts, "Mon Jan _2 15:04:05-0700 2006") // as date -u prints it
}()

var (
	// utcName has the only names of zones that are accepted. time.Parse would take an unknown one for UTC.
	utcName           = regexp.MustCompile(`UTC|GMT|Z`)
	spaceBeforeOffset = strings.NewReplacer(" +", "+", " -", "-")
)

// parseExpiration reads the Expiration of a credential_process in the forms that programs print and botocore accepts.
// Like botocore, it cannot use a time without a zone.
func parseExpiration(text string) (time.Time, error) {
	normal := utcName.ReplaceAllString(strings.ToUpper(strings.TrimSpace(text)), "+0000")
	normal = spaceBeforeOffset.Replace(normal)
	for _, layout := range expirationLayouts {
		if expiration, err := time.Parse(layout, normal); err == nil {
			return expiration, nil
		}
	}
	return time.Time{}, fmt.Errorf("the Expiration %.100q is no time with a zone, such as 2030-01-02T03:04:05Z", text)
}
