package api

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// neverSent lists the codes that no code path returns, by reason.
var neverSent = map[string][]int{
	"nats-server 2.15.3 does not send them either": {
		10004, 10011, 10019, 10032, 10033, 10036, 10061, 10066, 10067, 10068, 10072, 10073, 10085, 10092, 10093, 10117,
		10163, 10180,
	},
	"in both servers, an earlier check or correction makes them unreachable": {
		10016, 10087, 10103, 10114, 10181, 10182,
	},
	"nats-server sends them only when two requests race":     {10096, 10105, 10106, 10158, 10202},
	"it is about a replica of nats-server that has diverged": {10063},
	"nats-server uses them outside its API, or to wrap errors that have no code": {
		10006, 10007, 10009, 10048, 10053, 10076,
	},
	"a move in an unknown account is refused because the stream or JetStream is missing": {10035},
	"a consumer has the servers of its stream, so the stream is what is offline":         {10119},
}

// An error that is defined and never returned is probably a check that was forgotten.
func TestEveryErrorIsReturnedOrListedWithAReason(t *testing.T) {
	t.Parallel()
	const table = "errortable.go"
	used, name := make(map[string]bool), regexp.MustCompile(`\bErr\w+`)
	err := filepath.WalkDir("..", func(path string, file fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go") || file.Name() == table {
			return err
		}
		source, err := os.ReadFile(path)
		for _, found := range name.FindAll(source, -1) {
			used[string(found)] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile(table)
	if err != nil {
		t.Fatal(err)
	}
	var listed []int
	for _, codes := range neverSent {
		listed = append(listed, codes...)
	}
	definitions := regexp.MustCompile(`(Err\w+)\s*= &Error\{\s*\d+, (\d+),`).FindAllStringSubmatch(string(source), -1)
	if len(definitions) <= len(listed) {
		t.Fatalf("found only %d errors", len(definitions))
	}
	for _, definition := range definitions {
		code, _ := strconv.Atoi(definition[2]) // digits
		switch isUsed, isListed := used[definition[1]], slices.Contains(listed, code); {
		case isUsed && isListed:
			t.Errorf("%s is returned: remove %d from neverSent", definition[1], code)
		case !isUsed && !isListed:
			t.Errorf("%s is never returned: add the check, or list %d in neverSent", definition[1], code)
		}
	}
}
