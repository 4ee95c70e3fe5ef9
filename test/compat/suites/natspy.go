package main

import (
	"os"
	"path/filepath"
)

// natsPyVersion is the last one that is published with its tests.
const natsPyVersion = "2.14.0"

// unfitNatsPy are tests of nats-py that fail with nats-server 2.15.2 as well: the first misses an import when it runs without others, the second fails
// by chance, and the rest expect fields to be left out that it writes.
var unfitNatsPy = []string{
	"PullSubscribeTest::test_fetch_cancelled_errors_raised", "SubscribeTest::test_subscribe_custom_limits",
	"KVTest::test_kv_basic", "ObjectStoreTest::test_object_basics", "V210FeaturesTest::test_stream_compression",
}

// natsPy runs the tests in the source package of nats-py. The module which starts their servers is not published; python/utils.py takes its place.
func natsPy(folder, run string, files []string) (bool, error) {
	client := filepath.Join(folder, "nats_py-"+natsPyVersion)
	python := filepath.Join(folder, "python", "bin", "python")
	for _, step := range [][]string{
		{"python3", "-m", "venv", "python"},
		{python, "-m", "pip", "install", "--quiet", "pytest", "aiohttp"},
		{python, "-m", "pip", "download", "--quiet", "--no-deps", "--no-binary", "nats-py", "nats-py==" + natsPyVersion},
		{"tar", "-xzf", client + ".tar.gz"},
	} {
		if err := command(folder, step[0], step[1:]...).Run(); err != nil {
			return false, err
		}
	}
	starter, err := os.ReadFile(filepath.Join("python", "utils.py"))
	if err != nil {
		return false, err
	}
	if err := os.WriteFile(filepath.Join(client, "tests", "utils.py"), starter, 0o600); err != nil {
		return false, err
	}
	if len(files) == 0 {
		files = []string{"tests"}
	}
	args := []string{"-m", "pytest", "-q", "--tb=native", "-rs", "-k", run}
	for _, name := range unfitNatsPy {
		args = append(args, "--deselect", "tests/test_js.py::"+name)
	}
	tests := command(client, python, append(args, files...)...)
	tests.Env = append(os.Environ(), "PYTHONPATH=src:.")
	err = tests.Run()
	return err == nil, err
}
