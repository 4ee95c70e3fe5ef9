package accountserver

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

const indentation = "    "

var (
	timeClaim  = regexp.MustCompile(`(?m)^( *"(?:iat|exp|nbf)": )(\d+)(,?)$`)
	activation = regexp.MustCompile(`(?m)^( *)"token": "([^"]+)"(,?)$`)
)

// render formats a JWT's header, claims and signature for reading. It adds dates to times and decodes activation
// tokens, so the result is not valid JSON.
func render(text string) (string, error) {
	parts := strings.Split(text, ".")
	if len(parts) != 3 {
		return "", fmt.Errorf("a JWT has 3 parts, not %d", len(parts))
	}
	header, err := indentPart(parts[0], "")
	if err != nil {
		return "", err
	}
	claims, err := indentPart(parts[1], "")
	if err != nil {
		return "", err
	}
	claims = activation.ReplaceAllStringFunc(claims, func(line string) string {
		m := activation.FindStringSubmatch(line)
		inner, err := nestedClaims(m[2], m[1])
		if err != nil {
			return line
		}
		return fmt.Sprintf(`%s"token": %s%s`, m[1], inner, m[3])
	})
	claims = timeClaim.ReplaceAllStringFunc(claims, func(line string) string {
		m := timeClaim.FindStringSubmatch(line)
		seconds, err := strconv.ParseInt(m[2], 10, 64)
		if err != nil {
			return line
		}
		return fmt.Sprintf("%s%d (%s)%s", m[1], seconds, time.Unix(seconds, 0).UTC().Format("2006-01-02"), m[3])
	})
	return header + "\n\n" + claims + "\n\n" + parts[2] + "\n", nil
}

// nestedClaims returns the claims of an embedded JWT as indented JSON.
func nestedClaims(text, prefix string) (string, error) {
	_, rest, _ := strings.Cut(text, ".")
	claims, _, found := strings.Cut(rest, ".")
	if !found {
		return "", fmt.Errorf("%q is not a JWT", text)
	}
	return indentPart(claims, prefix)
}

// indentPart returns an encoded part of a JWT as indented JSON.
func indentPart(part, prefix string) (string, error) {
	raw, err := base64.RawURLEncoding.DecodeString(part)
	if err != nil {
		return "", err
	}
	var out bytes.Buffer
	if err := json.Indent(&out, raw, prefix, indentation); err != nil {
		return "", err
	}
	return out.String(), nil
}
