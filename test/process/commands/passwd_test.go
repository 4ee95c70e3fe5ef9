//go:build integration

package commands

import (
	"regexp"
	"strings"
	"testing"

	"golang.org/x/crypto/bcrypt"
)

var hashLine = regexp.MustCompile(`^bcrypt hash: (\$2a\$\d\d\$[./A-Za-z0-9]{53})$`)

// hashIn returns the hash on the last line, which must be that of the password.
func hashIn(t *testing.T, output, password string) string {
	t.Helper()
	lines := strings.Split(strings.TrimSpace(strings.ReplaceAll(output, "\r", "")), "\n")
	found := hashLine.FindStringSubmatch(lines[len(lines)-1])
	if found == nil {
		t.Fatalf("no hash in %q", output)
	}
	if err := bcrypt.CompareHashAndPassword([]byte(found[1]), []byte(password)); err != nil {
		t.Errorf("the hash %s is not that of %q: %v", found[1], password, err)
	}
	return found[1]
}

func TestPasswordMade(t *testing.T) {
	t.Parallel()
	form := regexp.MustCompile(`^pass: (\S{22})\nbcrypt hash: \$2a\$11\$\S{53}\n$`)
	for _, c := range []command{{args: []string{"passwd"}}, {name: "mkpasswd"}} {
		r := c.run(t).expect(t, succeeds)
		found := form.FindStringSubmatch(r.stdout)
		if found == nil || r.stderr != "" {
			t.Fatalf("got %+v", r)
		}
		hashIn(t, r.stdout, found[1])
	}
	if a, b := run(t, "passwd", "-c", "4"), run(t, "passwd", "-c", "4"); a.stdout == b.stdout {
		t.Error("the same password twice")
	}
}

func TestPasswordRead(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name, stdin, password string
		code                  int
		stderr                string
	}{
		{"once", "a long password\n", "a long password", succeeds, ""},
		{"twice", "a long password\na long password\n", "a long password", succeeds, ""},
		{"no end of line", "a long password", "a long password", succeeds, ""},
		{"line ends of Windows", "a long password\r\na long password\r\n", "a long password", succeeds, ""},
		{"short", "foo\nfoo\n", "foo", succeeds, "warning: a password of less than 10 characters"},
		{"different", "a long password\nanother password\n", "", fails, "the passwords do not match"},
		{"nothing", "", "", fails, "reading the password"},
		{"too long", strings.Repeat("x", 73), "", fails, "limit of 72 bytes"},
	} {
		t.Run(test.name, func(t *testing.T) {
			r := command{args: []string{"passwd", "-p", "-c", "4"}, stdin: test.stdin}.run(t).expect(t, test.code, test.stderr)
			if test.code != succeeds {
				if r.stdout != "" {
					t.Errorf("printed %q", r.stdout)
				}
				return
			}
			hashIn(t, r.stdout, test.password)
			if strings.Count(r.stdout, "\n") != 1 || (test.stderr == "") != (r.stderr == "") {
				t.Errorf("got %+v", r)
			}
		})
	}
}
