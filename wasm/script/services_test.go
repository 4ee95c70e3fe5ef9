//go:build !slim

package script

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/test/kit/proptest"
)

func TestTransformComputesDigestsAndSubjectTokens(t *testing.T) {
	t.Parallel()
	o := open(t, `export default (m, ctx) => ({ text: eval(m.text()) })`,
		`{"limits": {"memory": 8000000, "timeout": "5m"}}`)
	for call, want := range map[string]string{
		`ctx.sha256("grüße")`:              digest("grüße"),
		`ctx.sha256(new Uint8Array([97]))`: digest("a"),
		`ctx.subjectToken("ann.lee >")`:    "ann%2Elee%20%3E",

		// RFC 4231, test case 2
		`ctx.hmac("Jefe", "what do ya want for nothing?").slice(0, 16)`: "5bdcc146bf60754e",
		// more than the memory holds
		`for (let i = 0; i < 100; i++) ctx.sha256("x".repeat(1e5)); "freed"`: "freed",
	} {
		expect(t, o.run(text(call)), "payload="+want)
	}
	costly := `const data = new Uint8Array(5e5); for (let i = 0; i < 110; i++) ctx.sha256(data); "free"`
	expectFailure(t, o.run(text(costly))[0], "out of fuel")
}

func TestScriptsEncodeNamesAsGoDoes(t *testing.T) {
	t.Parallel()
	o := open(t, `export default (m, ctx) => ({ text: ctx.topicLevel(m.text()) + " " + ctx.keyToken(m.text()) })`, "{}")
	part := rapid.SampledFrom([]string{
		"a", "B7", ":", "/", "+", "#", ".", " ", "*", ">", "_", "@", "=", "%", "é", "\u00a0", "\u0085", "\u200b", "\n",
	})
	key := regexp.MustCompile(`^[-=a-zA-Z0-9][-_=a-zA-Z0-9]*$`)
	proptest.Check(t, func(r *rapid.T) {
		name := strings.Join(rapid.SliceOfN(part, 0, 4).Draw(r, "parts"), "")
		level := auth.TopicLevel(name)
		expect(t, o.run(text(name)), "payload="+level+" "+auth.KeyToken(name))
		if !key.MatchString(auth.KeyToken(name)) || strings.ContainsAny(level, ". \n") || level == "*" || level == ">" {
			r.Fatalf("%q gives %q and %q", name, level, auth.KeyToken(name))
		}
		own := &auth.Permissions{Publish: auth.Subjects{AllowTopics: []string{"a/{{client_id()}}"}}}
		if resolved, err := own.ResolveTopics("ann", name); err == nil && resolved.Publish.Allow[0] != "a."+level {
			r.Fatalf("%q gives %q, and in a permission %q", name, level, resolved.Publish.Allow)
		}
	})
}

// serviceTable returns the rows of the manual's table of services, as cells by the heading of their column.
func serviceTable(t *testing.T) (rows []map[string]string) {
	_, table, _ := strings.Cut(readSources(t, "docs/plugins/services.md"), "\n| service ")
	table, _, _ = strings.Cut("| service "+table, "\n\n")
	lines := strings.Split(table, "\n")
	if len(lines) < 3 {
		t.Fatal("the table is missing")
	}
	for _, line := range lines[2:] {
		row, cells := map[string]string{}, strings.Split(line, "|")
		for i, heading := range strings.Split(lines[0], "|") {
			row[strings.TrimSpace(heading)] = strings.Trim(cells[i], " `")
		}
		rows = append(rows, row)
	}
	return rows
}

// readSources joins the files of the repository that match patterns, which are separated by spaces.
func readSources(t *testing.T, patterns string) (all string) {
	for pattern := range strings.FieldsSeq(patterns) {
		paths, _ := filepath.Glob(filepath.Join("..", "..", pattern))
		for _, path := range paths {
			content, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			all += string(content)
		}
	}
	return all
}

func TestScriptsHaveTheDocumentedServicesOfTheirContract(t *testing.T) {
	t.Parallel()
	o := open(t, `export default (m, ctx) => ({ text: eval(m.text()) })`, "{}")
	login, _ := openEvaluator(t)
	for _, row := range serviceTable(t) {
		exists := fmt.Sprintf("String(%s !== undefined)", row["script"])
		expect(t, o.run(text(exists)), fmt.Sprint("payload=", row["for"] != "authenticators"))
		if got := login("return {user: " + exists + "}"); got != fmt.Sprint(row["for"] != "transforms") {
			t.Errorf("in an authenticator, %s is %s", exists, got)
		}
	}
}

func TestKitsDeclareTheDocumentedServices(t *testing.T) {
	t.Parallel()
	for column, kit := range map[string]struct{ files, declaration string }{
		"script":         {"sdk/guest/typescript/trellis.d.ts", ` %s[(:<]`},
		"Rust":           {"sdk/guest/rust/src/*.rs", `pub fn %s\(`},
		"C":              {"sdk/guest/c/trellis.h", `static inline .* %s\(`},
		"AssemblyScript": {"sdk/guest/assemblyscript/assembly/*.ts", `\n(export function |  )%s\(`},
		"Go":             {"sdk/host/*.go sdk/auth/*.go sdk/transform/*.go sdk/guest/go/*.go", `\n(func |\t)%s[( ]`},
		"Python":         {"sdk/python/trellis_plugin/*.py", `def %s\(|    %[1]s:`},
	} {
		source := readSources(t, kit.files)
		for _, row := range serviceTable(t) {
			name := row[column][strings.LastIndexAny(row[column], ".:")+1:]
			declared := regexp.MustCompile(fmt.Sprintf(kit.declaration, name)).MatchString(source)
			if !declared && name != "-" && name != "library" {
				t.Errorf("the kit for %s has no %s", column, row[column])
			}
		}
	}
}
