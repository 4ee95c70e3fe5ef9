//go:build integration

package commands

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/trellismq/trellis/cmd/commands"
	"github.com/trellismq/trellis/cmd/program"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/conf"
	"github.com/trellismq/trellis/core/config/tomlconf"
	"github.com/trellismq/trellis/plugins/host"
	"github.com/trellismq/trellis/plugins/module"
	"github.com/trellismq/trellis/plugins/streams/store"
	"github.com/trellismq/trellis/sdk/option"
	embedded "github.com/trellismq/trellis/server"
	"github.com/trellismq/trellis/server/node"
	"github.com/trellismq/trellis/server/standard"
)

var (
	// internals matches what only a reader of the source would understand.
	internals = regexp.MustCompile(`interface ?\{|int(8|16|32|64)|float64|be slice|map\[|\[\]\w|` +
		`<nil>|%!|0x[0-9a-f]{8}|` +
		`\b(time|strconv|option|config|api|json|reflect)\.[A-Z]|Go (struct|value)|unmarshal|http://admin|dial unix`)
	suggestion   = regexp.MustCompile(`(?i)did you mean ["-]([\w-]+)`)
	unknownProbe = regexp.MustCompile(`(?i)unknown (field|grant)[ a-z\[]*"zzzz"|"zzzz" is not supported`)
)

func expectPlain(t *testing.T, input, message string) {
	t.Helper()
	if leak := internals.FindString(message); leak != "" {
		t.Errorf("%s shows %q: %s", input, leak, message)
	}
}

// slipsOf returns a name with a letter doubled, replaced, left out and swapped, unless that yields another name.
func slipsOf(name string, names []string) []string {
	if len(name) < 2 {
		return nil
	}
	i := len(name) / 2
	head, letter, tail := name[:i], name[i:i+1], name[i+1:]
	swapped := head[:i-1] + letter + head[i-1:] + tail
	slips := []string{head + letter + letter + tail, head + "q" + tail, head + tail, swapped}
	return slices.DeleteFunc(slips, func(slip string) bool { return len(slip) < 2 || slices.Contains(names, slip) })
}

// expectSuggestion accepts the intended name, or another one that is as close to the slip.
func expectSuggestion(t *testing.T, input, message, slip, name string) {
	t.Helper()
	expectPlain(t, input, message)
	if match := suggestion.FindStringSubmatch(message); match == nil || !oneEditApart(match[1], slip) {
		t.Errorf("%s does not suggest %q: %s", input, name, message)
	}
}

func oneEditApart(a, b string) bool {
	a, b = strings.ToLower(a), strings.ToLower(b)
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) <= 1 && len(b) <= 1 || len(a) == 2 && b == a[1:]+a[:1]
}

// optionBlock is a table, and a configuration with an @ where its options are written.
type optionBlock struct {
	table    *option.Table
	template string
	outer    *optionBlock
}

func (b *optionBlock) with(fields string) string { return strings.Replace(b.template, "@", fields, 1) }

// configChecker does what "trellis config check" does, without a file.
type configChecker struct {
	t        *testing.T
	modules  node.Modules
	registry *host.Registry
	toml     bool // it converts each text first
}

func newConfigChecker(t *testing.T) configChecker {
	modules, err := node.NewModules(standard.With(embedded.BuiltinDrivers())...)
	if err != nil {
		t.Fatal(err)
	}
	registry, err := host.NewRegistry(modules.Drivers())
	if err != nil {
		t.Fatal(err)
	}
	return configChecker{t: t, modules: modules, registry: registry}
}

func inBothSyntaxes(t *testing.T, test func(*testing.T, configChecker)) {
	t.Parallel()
	for _, name := range []string{"NATS", "TOML"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newConfigChecker(t)
			c.toml = name == "TOML"
			test(t, c)
		})
	}
}

func (c configChecker) parse(text string) (name string, tree *option.Value, err error) {
	noVariables := func(string) (string, bool) { return "", false }
	tree, err = conf.Parse("c.conf", []byte(text), noVariables, nil)
	if err != nil || !c.toml {
		return "c.conf", tree, err
	}
	document, err := conf.ParseDocument("c.conf", []byte(text))
	if err != nil {
		c.t.Fatalf("%s: %v", text, err)
	}
	converted, err := tomlconf.Format(document)
	if errors.Is(err, tomlconf.ErrNotWritable) { // a repeated key, which TOML itself refuses
		return "c.conf", tree, nil
	}
	if err != nil {
		c.t.Fatalf("%s: %v", text, err)
	}
	tree, err = tomlconf.Parse("c.toml", converted, noVariables, nil)
	return "c.toml", tree, err
}

func (c configChecker) check(text string) string {
	name, tree, err := c.parse(text)
	if err != nil {
		return err.Error()
	}
	o, report := config.Read(name, tree)
	if !report.Clean() {
		return report.String()
	}
	if _, err := c.modules.CheckDrivers(o, c.registry); err != nil {
		return err.Error()
	}
	return ""
}

const anyTransform = "name: t, on: publish, subjects: a"

// outermostBlocks returns the top level, and the blocks whose tables only a driver, a runtime or a module knows.
func (c configChecker) outermostBlocks() (blocks []*optionBlock) {
	add := func(table *option.Table, format string, args ...any) {
		blocks = append(blocks, &optionBlock{table: table, template: fmt.Sprintf(format, args...)})
	}
	add(config.Table(), "@")
	add(store.HostTable(), "storage { s { driver: memory, @ } }")
	add(store.HostTable(), "storage { s { wasm: none, @ } }")
	add(config.Table().Lookup("auth").Table, "auth: [{ wasm: none, @ }]")
	add(config.Table().Lookup("transforms").Table, "transforms: [{ %s, wasm: none, @ }]", anyTransform)
	drivers := c.modules.Drivers()
	for _, d := range drivers.Storage {
		add(d.Describe().Options, "storage { s { driver: %s, @ } }", d.Describe().Name)
	}
	for _, d := range drivers.Auth {
		add(d.Describe().Options, "auth: [{ driver: %s, config { @ } }]", d.Describe().Name)
	}
	for _, d := range drivers.Transform {
		add(d.Describe().Options, "transforms: [{ %s, driver: %s, config { @ } }]", anyTransform, d.Describe().Name)
	}
	for _, r := range drivers.Runtimes {
		add(r.Options(), "transforms: [{ %s, %s: none, @ }]", anyTransform, r.Name())
	}
	for _, m := range c.modules.All() {
		if m.Options != nil {
			add(m.Options, "jetstream {}, modules { %s { @ } }", m.Name)
		}
	}
	return blocks
}

// blocks returns a block for every table.
func (c configChecker) blocks() []*optionBlock {
	blocks := c.outermostBlocks()
	seen := map[*option.Table]bool{config.Table().Lookup("resolver").Table: true} // ignores fields, like nats-server
	for i := 0; i < len(blocks); i++ {
		for _, o := range blocks[i].table.Options() {
			if o.Table != nil && !seen[o.Table] {
				seen[o.Table] = true
				blocks = append(blocks, c.nested(blocks[i], o)...)
			}
		}
	}
	return blocks
}

// nested finds out how an option's block is written: that is the form in which an unknown field is reported.
func (c configChecker) nested(outer *optionBlock, o *option.Option) []*optionBlock {
	for _, form := range []string{
		"{ @ }", "[{ @ }]", "{ A { @ } }", "{ A: [{ @ }] }", "[{ driver: token, @ }]", "{ driver: file, @ }",
		"{ driver: s3, @ }",
	} {
		b := &optionBlock{table: o.Table, template: outer.with(o.Name + ": " + form), outer: outer}
		if unknownProbe.MatchString(c.check(b.with("zzzz: 1"))) {
			return []*optionBlock{b}
		}
	}
	c.t.Errorf("an unknown field is never reported in %s", outer.with(o.Name))
	return nil
}

// has reports whether an option is valid in a block, whose table may describe several drivers or only a part of it.
func (c configChecker) has(b *optionBlock, name string) bool {
	message := c.check(b.with(name + ": 1, zzzz: 1"))
	return !unknownProbe.MatchString(strings.NewReplacer(`"zzzz"`, "", `"`+name+`"`, `"zzzz"`).Replace(message))
}

func TestMisspeltOptionGetsItsName(t *testing.T) {
	inBothSyntaxes(t, testMisspeltOptionGetsItsName)
}

func testMisspeltOptionGetsItsName(t *testing.T, c configChecker) {
	for _, b := range c.blocks() {
		for _, o := range b.table.Options() {
			if !c.has(b, o.Name) {
				continue
			}
			for _, slip := range slipsOf(o.Name, b.table.Names()) {
				text := b.with(slip + ": 1")
				expectSuggestion(t, text, c.check(text), slip, o.Name)
			}
		}
	}
}

func TestMisplacedOptionGetsItsBlock(t *testing.T) {
	inBothSyntaxes(t, testMisplacedOptionGetsItsBlock)
}

func testMisplacedOptionGetsItsBlock(t *testing.T, c configChecker) {
	move := func(from, to *optionBlock) {
		for _, o := range from.table.Options() {
			text := to.with(o.Name + ": 1, zzzz: 1")
			message := c.check(text)
			expectPlain(t, text, message)
			hasRemedy := strings.Contains(message, "it belongs ") || strings.Contains(message, "want one of")
			if !hasRemedy && !c.has(to, o.Name) {
				t.Errorf("%s names no block: %s", text, message)
			}
		}
	}
	for _, b := range c.blocks() {
		if b.outer != nil {
			move(b, b.outer)
			move(b.outer, b)
		}
	}
}

func TestDriverSettingOutsideConfigIsSentThere(t *testing.T) {
	inBothSyntaxes(t, testDriverSettingOutsideConfigIsSentThere)
}

func testDriverSettingOutsideConfigIsSentThere(t *testing.T, c configChecker) {
	for _, b := range c.outermostBlocks() {
		if !strings.Contains(b.template, "config { @ }") {
			continue
		}
		for _, o := range b.table.Options() {
			text := strings.Replace(b.template, "config { @ }", o.Name+": 1", 1)
			message := c.check(text)
			if strings.Contains(message, "it belongs") && !strings.Contains(message, `belong in "config"`) {
				t.Errorf("%s: %s", text, message)
			}
		}
	}
}

func TestCheckWarnsOfAnOptionalPluginThatCannotLoad(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "c.conf")
	text := "transforms: [{ " + anyTransform + ", wasm: none.wasm, required: false }]"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	r := run(t, "config", "check", file)
	for _, want := range []string{"transform/t cannot be loaded", "none.wasm", "is valid"} {
		if output := r.stdout + r.stderr; !strings.Contains(output, want) {
			t.Errorf("got %q, want %q", output, want)
		}
	}
}

func TestStoppedServerIsUnavailableForDeployments(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"-c", "--socket"} {
		r := run(t, "plugin", "history", "--json", flag, filepath.Join(t.TempDir(), "none"))
		if !strings.Contains(r.stdout, `"code": "unavailable"`) {
			t.Errorf("%s: %s", flag, r.stdout)
		}
	}
}

func TestMistypedOptionShowsNoGoType(t *testing.T) {
	inBothSyntaxes(t, testMistypedOptionShowsNoGoType)
}

func testMistypedOptionShowsNoGoType(t *testing.T, c configChecker) {
	values := []string{"x", "-7", "1.5", "true", "2026-01-02T03:04:05Z", "[1, [x]]", "{ x { y: 1 } }"}
	for _, b := range c.blocks() {
		for _, o := range b.table.Options() {
			for _, value := range values {
				// The unknown field keeps a plugin from being loaded if the value is valid.
				text := b.with(o.Name + ": " + value + ", zzzz: 1")
				expectPlain(t, text, c.check(text))
			}
		}
	}
}

func TestReservedWordAsANameWorksOrIsExplained(t *testing.T) {
	inBothSyntaxes(t, testReservedWordAsANameWorksOrIsExplained)
}

func testReservedWordAsANameWorksOrIsExplained(t *testing.T, c configChecker) {
	words := []string{
		"default", "memory", "streaming", "replicated", "include", "true", "false", "on", "off", "yes", "no", "null",
		"driver", "config", `"$G"`, `"$SYS"`,
	}
	for _, template := range []string{
		"storage { @ { driver: memory } }", "accounts { @ {} }", "account_templates { @ { match: 'c-*' } }",
		"server_name: @", "cluster { name: @ }", "authorization { users: [{ user: @, password: p }] }",
		"transforms: [{ name: @, driver: identity, on: publish, subjects: a }]",
		"jetstream {}, modules { declare { streams: [{ name: @ }] } }",
	} {
		usual := c.check(strings.ReplaceAll(template, "@", "main"))
		for _, word := range words {
			text := strings.ReplaceAll(template, "@", word)
			message := c.check(text)
			expectPlain(t, text, message)
			explained := strings.Contains(message, strings.Trim(word, `"`)) || strings.Contains(message, "quotes")
			if usual != "" || message != "" && !explained {
				t.Errorf("%s: %s\nwith another name: %s", text, message, usual)
			}
		}
	}
}

func TestCommonMistakesInAConfigurationGetTheirRemedy(t *testing.T) {
	inBothSyntaxes(t, testCommonMistakesInAConfigurationGetTheirRemedy)
}

func testCommonMistakesInAConfigurationGetTheirRemedy(t *testing.T, c configChecker) {
	for text, want := range map[string]string{
		"transform: []":                          `unknown field "transform"; did you mean "transforms"?`,
		"max-payload: 1":                         `did you mean "max_payload"?`,
		"max_file_store: 1":                      `it belongs in "jetstream"`,
		"jetstream { transforms: [] }":           "it belongs at the top level",
		"webhooks { endpoints: [] }":             `a module's block belongs in "modules"`,
		"modules { webhook {} }":                 `did you mean "webhooks"?`,
		"auth: [{ drivr: http }]":                `did you mean "driver"?`,
		"auth: [{ driver: htp }]":                `did you mean "http"?`,
		"auth: [{ driver: http, secret: x }]":    `settings of the driver belong in "config"`,
		"storage { s { drivr: file } }":          `did you mean "driver"?`,
		"storage { s { driver: postgresql } }":   `did you mean "postgres"?`,
		"storage { memory { driver: memory } }":  "Choose another name",
		"storage { defalt: s }":                  `did you mean "default"?`,
		"cluster { compression { mod: fast } }":  `did you mean "mode"?`,
		"ocsp { mod: auto }":                     `did you mean "mode"?`,
		"accounts { A { msg_trace { dst: a } }}": `did you mean "dest"?`,
		"jetstream { streams: [] }":              `list them in "modules.declare"`,
		"colour: 1":                              "unknown field \"colour\"\n",
	} {
		if message := c.check(text); !strings.Contains(message, want) {
			t.Errorf("%s: got %q, want %q", text, message, want)
		}
	}
}

func TestMistakeInAServerFlagIsExplained(t *testing.T) {
	t.Parallel()
	var names []string
	for _, f := range config.Flags() {
		names = append(names, f.Names...)
	}
	for _, name := range names {
		for _, slip := range slipsOf(name, names) {
			_, err := config.ParseFlags([]string{"--" + slip})
			expectSuggestion(t, slip, fmt.Sprint(err), slip, name)
		}
		if _, err := config.ParseFlags([]string{"--" + name + "=x"}); err != nil {
			expectPlain(t, name, err.Error())
		}
	}
}

func TestMistakeInACommandOrItsFlagsIsExplained(t *testing.T) {
	t.Parallel()
	drivers := embedded.BuiltinDrivers()
	execute := func(line string) string {
		var out strings.Builder
		commands.Run(t.Context(), program.Process{Args: strings.Fields(line), Stdout: &out, Stderr: &out}, drivers)
		return out.String()
	}
	listed := func(pattern *regexp.Regexp, help string) (names []string) {
		for _, match := range pattern.FindAllStringSubmatch(help, -1) {
			names = append(names, match[1])
		}
		return slices.DeleteFunc(names, func(name string) bool { return name == "help" || name == "completion" })
	}
	commandName, flagName := regexp.MustCompile(`(?m)^   ([a-z-]+)`), regexp.MustCompile(`(?m)^ +--?([\w-]+)`)
	tried := 0
	var visit func(command string)
	visit = func(command string) {
		help, options, _ := strings.Cut(execute(command+" --help"), "OPTIONS:\n")
		_, help, _ = strings.Cut(help, "COMMANDS:\n")
		for _, name := range listed(commandName, help) {
			slip := slipsOf(name, nil)[1]
			expectSuggestion(t, command+" "+slip, execute(command+" "+slip), slip, name)
			isOfModule := func(c module.Command) bool { return command == "" && c.Name == name }
			if !slices.ContainsFunc(standard.Modules().Commands(), isOfModule) { // those print to os.Stdout
				visit(command + " " + name)
			}
		}
		flags := listed(flagName, options)
		for _, name := range flags {
			tried++
			if slips := slipsOf(name, flags); len(slips) > 0 {
				slip := slips[tried%len(slips)]
				expectSuggestion(t, command+" --"+slip, execute(command+" --"+slip+"=1 --zzzz"), slip, name)
			}
			// The unknown flag keeps the command from running if the value is valid.
			mistyped := command + " --" + name + "=x --zzzz"
			expectPlain(t, mistyped, execute(mistyped))
		}
	}
	visit("")
	if tried < 300 {
		t.Errorf("the help lists only %d flags", tried)
	}
}
