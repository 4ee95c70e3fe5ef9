package main

import (
	_ "embed"
	"flag"
	"fmt"
	"log"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

const root = "github.com/trellismq/trellis/"

//go:embed minimal.conf
var configuration []byte

// guest is a driver that can run as a WASM module.
type guest struct{ contract, folder string }

var guests = map[string]guest{
	"callout":  {"Auth", "auth-drivers/callout"},
	"jwt":      {"Auth", "auth-drivers/jwt"},
	"nkey":     {"Auth", "auth-drivers/nkey"},
	"tlsmap":   {"Auth", "auth-drivers/tlsmap"},
	"token":    {"Auth", "auth-drivers/token"},
	"userpass": {"Auth", "auth-drivers/userpass"},
	"memory":   {"Storage", "storage-drivers/memory"},
	"mapping":  {"Transform", "core/subject/mapping"},
}

// guestSource is all that turns a driver into a module.
const guestSource = `package main

import (
	driver %q
	guest "github.com/trellismq/trellis/sdk/guest/go"
)

var _ = guest.Serve(guest.Drivers{%s: driver.Driver{}})

func main() {}
`

func main() {
	log.SetFlags(0)
	all := strings.Join(slices.Sorted(maps.Keys(guests)), ",")
	out := flag.String("o", filepath.Join("bin", "minimal"), "`folder` to write to")
	chosen := flag.String("wasm", all, "`drivers` to build as WASM modules")
	flag.Parse()
	if flag.NArg() > 0 {
		log.Fatalf("unexpected argument %q", flag.Arg(0))
	}
	names := strings.FieldsFunc(*chosen, func(r rune) bool { return r == ',' })
	for _, name := range names {
		if _, known := guests[name]; !known {
			log.Fatalf("%q does not run as a WASM module; these do: %s", name, all)
		}
	}
	if err := build(*out, names); err != nil {
		log.Fatal(err)
	}
	fmt.Printf("To start the server:\n   cd %s && ./core -c minimal.conf\n", *out)
}

// build writes the server, the plugins and the configuration to a folder.
func build(out string, modules []string) error {
	log.Print("building core and drivers, which can take minutes the first time")
	err := goBuild(nil, "-o", out+"/", root+"examples/minimal/core", root+"examples/minimal/drivers")
	if err != nil {
		return err
	}
	for _, name := range modules {
		log.Printf("building %s.wasm", name)
		if err := guests[name].build(filepath.Join(out, name+".wasm")); err != nil {
			return err
		}
	}
	path := filepath.Join(out, "minimal.conf")
	if _, err := os.Stat(path); err == nil {
		log.Printf("keeping the existing %s", path)
		return nil
	}
	return os.WriteFile(path, configuration, 0o600)
}

func (g guest) build(module string) error {
	dir, err := os.MkdirTemp("", "trellis-minimal-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	source := filepath.Join(dir, "main.go")
	if err := os.WriteFile(source, fmt.Appendf(nil, guestSource, root+g.folder, g.contract), 0o600); err != nil {
		return err
	}
	return goBuild([]string{"GOOS=wasip1", "GOARCH=wasm"}, "-trimpath", "-buildmode=c-shared", "-o", module, source)
}

func goBuild(env []string, args ...string) error {
	cmd := exec.Command("go", append([]string{"build", "-ldflags=-s -w"}, args...)...)
	cmd.Env = append(cmd.Environ(), env...)
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("go build: %w", err)
	}
	return nil
}
