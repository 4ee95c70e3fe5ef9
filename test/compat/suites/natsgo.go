package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// serviceModule starts the servers for the tests of nats.go.
const serviceModule = "github.com/synadia-io/orbit.go/ntf"

// assembleService makes a module with that path from our package ntf, and from the packages of the original that its
// client imports.
func assembleService(folder string) error {
	if err := os.CopyFS(folder, os.DirFS("ntf")); err != nil {
		return err
	}
	for _, name := range []string{"api", "events"} {
		out, err := exec.Command("go", "-C", "ntf", "list", "-find", "-f", "{{.Dir}}", serviceModule+"/"+name).Output()
		if err != nil {
			return err
		}
		if err := os.CopyFS(filepath.Join(folder, name), os.DirFS(strings.TrimSpace(string(out)))); err != nil {
			return err
		}
	}
	return command(folder, "go", "mod", "edit", "-module", serviceModule, "-droprequire", serviceModule).Run()
}

// natsGo runs the tests in the module of nats.go, in the version that trellis is tested with. They are run as its makers run them, except that the
// module which starts their servers is replaced by the one in the folder ntf.
func natsGo(folder, run string, packages []string) (bool, error) {
	if len(packages) == 0 {
		packages = []string{"./test", "./jetstream/test", "./micro/test"}
	}
	out, err := exec.Command("go", "-C", "../../..", "list", "-m", "-f", "{{.Dir}}",
		"github.com/nats-io/nats.go").Output()
	if err != nil {
		return false, fmt.Errorf("finding nats.go: %w", err)
	}
	client := filepath.Join(folder, "nats.go")
	if err := os.CopyFS(client, os.DirFS(strings.TrimSpace(string(out)))); err != nil {
		return false, err
	}
	service := filepath.Join(folder, "ntf")
	if err := assembleService(service); err != nil {
		return false, fmt.Errorf("replacing %s: %w", serviceModule, err)
	}
	if err := command(client, "go", "mod", "edit", "-replace", serviceModule+"="+service, "go_test.mod").Run(); err != nil {
		return false, err
	}
	args := []string{"test", "-json", "-mod=mod", "-modfile=go_test.mod", "-tags=internal_testing", "-trimpath", "-vet=off", "-p=1", "-count=1", "-timeout=60m", "-run", run}
	tests := command(client, "go", append(args, packages...)...)
	tests.Stdout = nil
	events, err := tests.StdoutPipe()
	if err != nil {
		return false, err
	}
	if err := tests.Start(); err != nil {
		return false, err
	}
	failed, err := report(events)
	// What the exit code says is in the events too, except that tests which need what trellis does not have are no failures.
	_ = tests.Wait()
	return failed == 0, err
}
