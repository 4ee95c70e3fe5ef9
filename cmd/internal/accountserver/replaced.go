package accountserver

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// Issue times do not order the JWTs of one second, and any client can fetch a JWT and post it later. So the store keeps
// a file beside an account's JWT once that has replaced another of the same second. Each line names a replaced JWT.

// replacedLine returns the line that names a JWT: its issue time and its digest.
func (d *document) replacedLine() string { return fmt.Sprintf("%d %x\n", d.issued, d.sum) }

// readReplaced returns the lines of the replaced JWTs that have the account and the issue time of d.
func (s *store) readReplaced(d *document) ([]string, error) {
	text, err := os.ReadFile(s.file(d.key) + replacedSuffix)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	ofOtherSecond := func(line string) bool { return !strings.HasPrefix(line, fmt.Sprintf("%d ", d.issued)) }
	return slices.DeleteFunc(slices.Collect(strings.Lines(string(text))), ofOtherSecond), nil
}

// wasReplaced reports whether another JWT of the same second has replaced d.
func (s *store) wasReplaced(d *document) (bool, error) {
	lines, err := s.readReplaced(d)
	return slices.Contains(lines, d.replacedLine()), err
}

// noteReplaced is called before next takes the place of before, which may be nil.
func (s *store) noteReplaced(before, next *document) error {
	if s.readOnly || before == nil || before.issued != next.issued || before.sum == next.sum {
		return nil
	}
	lines, err := s.readReplaced(before)
	if err != nil || slices.Contains(lines, before.replacedLine()) {
		return err
	}
	return writeFile(s.file(before.key)+replacedSuffix, strings.Join(lines, "")+before.replacedLine())
}
