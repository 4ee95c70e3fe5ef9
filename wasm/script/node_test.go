//go:build !slim

package script

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/evanw/esbuild/pkg/api"

	"github.com/trellismq/trellis/test/kit/testsize"
)

// npmFolder has scripts, and the npm packages that they import.
const npmFolder = "../../test/process/scripts/testdata"

func needPackages(t *testing.T, names ...string) {
	t.Helper()
	for _, name := range names {
		if _, err := os.Stat(filepath.Join(npmFolder, "node_modules", name)); err != nil {
			t.Skip("NOT TESTED: scripts with npm packages; run npm install in test/process/scripts/testdata")
		}
	}
}

// runInNode returns the text that a script of npmFolder makes of a JSON payload.
func runInNode(t *testing.T, file, payload string) string {
	t.Helper()
	if exec.Command("node", "-e", "process.exit(+(parseInt(process.versions.node) < 20))").Run() != nil {
		t.Skip("NOT TESTED: scripts beside Node.js; install Node.js 26 or later")
	}
	const program = `import("./%s").then((m) => process.stdout.write(m.default({json: () => %s}).text))`
	cmd := exec.Command("node", "-e", fmt.Sprintf(program, file, payload))
	cmd.Dir = npmFolder
	cmd.Env = append(os.Environ(), "TZ=UTC", "LC_ALL=en_US.UTF-8")
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	return string(out)
}

func TestScriptsGiveTheResultsOfNode(t *testing.T) {
	t.Parallel()
	for file, packages := range map[string][]string{
		"globals.mjs":   nil,
		"libraries.mjs": {"@msgpack/msgpack", "dayjs", "fflate", "sparkplug-payload"},
	} {
		t.Run(file, func(t *testing.T) {
			t.Parallel()
			needPackages(t, packages...)
			rounds := fmt.Sprint(testsize.Pick(200, 3000))
			want := strings.Split("payload="+runInNode(t, file, rounds), "\n")
			const limits = `{"limits": {"fuel": 100000000000, "timeout": "10m"}}`
			o, err := tryOpen(t, filepath.Join(npmFolder, file), limits, "{}")
			if err != nil {
				t.Fatal(err)
			}
			got := strings.Split(o.run(text(rounds))[0], "\n")
			if len(got) != len(want) {
				t.Fatalf("got %d lines, want %d: %s", len(got), len(want), got[0])
			}
			expect(t, got, want...)
		})
	}
}

func TestProtobufKeeps64BitValues(t *testing.T) {
	t.Parallel()
	needPackages(t, "sparkplug-payload")
	folder, err := filepath.Abs(npmFolder)
	if err != nil {
		t.Fatal(err)
	}
	// stored returns a bundle in which protobuf.js still searches for the package long.
	stored := func(source string) string {
		result := api.Build(api.BuildOptions{
			Stdin: &api.StdinOptions{Contents: source, ResolveDir: folder}, Bundle: true, Format: api.FormatESModule,
			Banner: map[string]string{"js": "//! trellis script bundle 1"}, Sourcemap: api.SourceMapInline,
		})
		if len(result.Errors) > 0 {
			t.Fatal(result.Errors)
		}
		return string(result.OutputFiles[0].Contents)
	}
	sparkplug := stored(`export { default } from "./sparkplug.mjs"`)
	expect(t, open(t, sparkplug, "{}").run(text("")), "payload=18446744073709551613")

	reader := fmt.Sprintf(`import { Reader } from %q; export default (m) => ({text: "" + new Reader(m.data).uint64()})`,
		filepath.Join(folder, "node_modules/protobufjs/minimal.js"))
	long := text("\xfd\xff\xff\xff\xff\xff\xff\xff\xff\x01")
	expect(t, open(t, reader, "{}").run(long), "payload=18446744073709551613")
	got := open(t, stored(reader), "{}").run(text("\x07"), long)
	expect(t, got, "payload=7")
	expectFailure(t, got[1], "would round a 64-bit value")
}

func TestGlobalsWorkOrThrow(t *testing.T) {
	t.Parallel()
	o := open(t, evaluator, `{"grants": {"random": true}}`)
	check(t, o, map[string]string{
		`d = new TextDecoder(); part = (byte) => d.decode(Uint8Array.of(byte), {stream: true})
		return {text: [...new TextEncoder().encode("Köln")].map(part).join("")}`: "payload=Köln",
		`return {json: new TextEncoder().encodeInto("ö😀", new Uint8Array(5))}`:    `payload={"read":1,"written":2}`,
		`return {text: new URL("http://a/?q=K%C3%B6ln+1").searchParams.get("q")}`: "payload=Köln 1",
		`console.log("%s has %d%%", "ann", "5", 1n)`:                              "unchanged",
	})
	if logged := o.host.Logged(); !strings.Contains(logged, "ann has 5% 1") {
		t.Errorf("the log is %s", logged)
	}
	for body, cause := range map[string]string{
		`new Date().toLocaleString("en-US", {timeZone: "Asia/Tokyo"})`: "without options",
		`"a2".localeCompare("a10", undefined, {numeric: true})`:        "without options",

		`1.5.toLocaleString("de")`:                    "only the locale en-US",
		`[1.5].toLocaleString("de")`:                  "only the locale en-US",
		`"i".toLocaleUpperCase("tr")`:                 "only the locale en-US",
		`"я".localeCompare("a")`:                      "does not support",
		`new TextDecoder("utf-16")`:                   "only UTF-8",
		`new TextDecoder().decode("a")`:               "takes bytes",
		`URL.canParse("/a", "http://b")`:              "a base",
		`new URL("http://a:b@c").password = ""`:       "setting password",
		`new URL("http://ａ.com")`:                     "does not support the host",
		`crypto.getRandomValues(new Float64Array(1))`: "array of integers",
	} {
		expectFailure(t, o.run(text(body))[0], cause)
	}
}

func TestRandomNumbersNeverRepeat(t *testing.T) {
	t.Parallel()
	seen := map[string]bool{}
	for _, source := range []string{
		`export default () => ({json: Math.random()})`,
		`const prefix = Math.random(); let n = 0; export default () => ({text: prefix + "-" + n++})`,
	} {
		for range 2 {
			o := open(t, source, `{"limits": {"timeout": "10m"}}`)
			for n := range 100 {
				id := o.runIn(fmt.Sprint("account", n%2), text(""))[0]
				if seen[id] || !strings.HasPrefix(id, "payload=") {
					t.Fatalf("%s: result %d is %s", source, n, id)
				}
				seen[id] = true
			}
		}
	}
}
