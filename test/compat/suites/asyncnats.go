package main

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const asyncNatsVersion = "0.53.0"

// unfitAsyncNats are parts of the names of tests that are left out, by the reason.
var unfitAsyncNats = map[string][]string{
	"they ask servers on the internet": {"connect_domain", "custom_tls_client", "tls_with_native_certs", "service::schemas", "cross_clients_tests"},
}

// asyncNats runs the tests in the crate async-nats. They start their servers through a crate that its makers do not publish; the folder nats-server has
// one that takes its place.
func asyncNats(folder, run string, files []string) (bool, error) {
	source, err := fetchCrate(folder, "async-nats", asyncNatsVersion)
	if err != nil {
		return false, err
	}
	client := filepath.Join(folder, "async-nats")
	if err := os.CopyFS(client, os.DirFS(source)); err != nil {
		return false, err
	}
	starter, err := filepath.Abs("nats-server")
	if err != nil {
		return false, err
	}
	if err := command(client, "cargo", "add", "--quiet", "--dev", "--path", starter).Run(); err != nil {
		return false, err
	}
	args := []string{"test", "--no-fail-fast"}
	for _, file := range files {
		args = append(args, "--test", file)
	}
	if len(files) == 0 {
		args = append(args, "--test", "*")
	}
	args = append(args, "--", run)
	for reason, names := range unfitAsyncNats {
		fmt.Printf("left out, because %s: %s\n", reason, strings.Join(names, " "))
		for _, name := range names {
			args = append(args, "--skip", name)
		}
	}
	err = command(client, "cargo", args...).Run()
	return err == nil, err
}

// fetchCrate downloads a crate in the ordinary way, as what another one depends on, and returns the folder of its sources.
func fetchCrate(folder, name, version string) (string, error) {
	manifest := fmt.Sprintf("[package]\nname = \"fetch\"\nversion = \"0.0.0\"\nedition = \"2024\"\n[lib]\npath = \"Cargo.toml\"\n[dependencies]\n%s = \"=%s\"\n", name, version)
	path := filepath.Join(folder, "Cargo.toml")
	if err := os.WriteFile(path, []byte(manifest), 0o600); err != nil {
		return "", err
	}
	query := exec.Command("cargo", "metadata", "--format-version=1", "--manifest-path", path)
	query.Stderr = os.Stderr
	out, err := query.Output()
	if err != nil {
		return "", fmt.Errorf("fetching %s: %w", name, err)
	}
	var metadata struct {
		Packages []struct {
			Name         string `json:"name"`
			ManifestPath string `json:"manifest_path"`
		} `json:"packages"`
	}
	if err := json.Unmarshal(out, &metadata); err != nil {
		return "", err
	}
	for _, found := range metadata.Packages {
		if found.Name == name {
			return filepath.Dir(found.ManifestPath), nil
		}
	}
	return "", fmt.Errorf("cargo does not name the sources of %s", name)
}
