//go:build integration

package configuration

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/trellismq/trellis/test/kit/server"
	"github.com/trellismq/trellis/test/kit/web"
	"github.com/trellismq/trellis/test/kit/wire"
)

func TestMonitoring(t *testing.T) {
	t.Parallel()
	t.Run("spec 02 #43 varz shows the digest and load time", func(t *testing.T) {
		t.Parallel()
		s := server.Start(t, server.Options{Config: "debug: false", Args: web.AnyPort})
		v := web.Of(s, t).Object("/varz")
		digest := regexp.MustCompile(`sha256:[0-9a-f]{64}`).FindString(s.WaitFor("Using configuration file: server.conf (").Text)
		if digest == "" || v["config_digest"] != digest {
			t.Errorf("config_digest %v, the log says %q", v["config_digest"], digest)
		}
		if loaded, err := time.Parse(time.RFC3339Nano, fmt.Sprint(v["config_load_time"])); err != nil || time.Since(loaded) > time.Minute {
			t.Errorf("config_load_time %v", v["config_load_time"])
		}
		v = web.Of(server.Start(t, server.Options{Args: web.AnyPort}), t).Object("/varz")
		if digest, ok := v["config_digest"]; !ok || digest != "" {
			t.Errorf("without a file: config_digest %v", digest)
		}
	})
	t.Run("spec 02 #51 port -1 picks a random port", func(t *testing.T) {
		t.Parallel()
		seen := make(map[string]bool)
		for range 2 {
			s := server.Start(t, server.Options{Args: []string{"-m", "-1", "--profile", "-1"}})
			profile := strings.TrimPrefix(s.WaitFor("profiling port: ").Text, "profiling port: ")
			for _, address := range []string{s.Addr(), strings.TrimPrefix(web.Of(s, t).URL(), "http://"), "127.0.0.1:" + profile} {
				if seen[address] || strings.HasSuffix(address, ":0") || strings.HasSuffix(address, ":-1") {
					t.Errorf("port of %s", address)
				}
				seen[address] = true
			}
		}
	})
	t.Run("spec 02 #59 default limits and intervals", func(t *testing.T) {
		t.Parallel()
		s := server.Start(t, server.Options{Args: web.AnyPort})
		v := web.Of(s, t).Object("/varz")
		for name, want := range map[string]string{
			"max_payload": "1048576", "max_pending": "67108864", "ping_interval": "120000000000", "ping_max": "2", "max_connections": "65536",
			"max_control_line": "4096", "write_deadline": "10000000000", "auth_timeout": "2", "tls_timeout": "2",
		} {
			if got := fmt.Sprint(v[name]); got != want {
				t.Errorf("%s is %s, want %s", name, got, want)
			}
		}
		if info := wire.Open(t, s.Addr()).Info(); fmt.Sprint(info["max_payload"]) != "1.048576e+06" && fmt.Sprint(info["max_payload"]) != "1048576" {
			t.Errorf("INFO says max_payload %v", info["max_payload"])
		}
	})
	t.Run("spec 02 #64 http_base_path is normalised", func(t *testing.T) {
		t.Parallel()
		for raw, at := range map[string]string{"nats//x/../mon/": "/nats/mon", "/a": "/a", "a/b/": "/a/b", "..//../c": "/c"} {
			site := web.Of(server.Start(t, server.Options{Config: fmt.Sprintf("http_base_path: %q", raw), Args: web.AnyPort}), t)
			if v := site.Object(at + "/varz"); v["http_base_path"] != raw {
				t.Errorf("%q: reported as %v", raw, v["http_base_path"])
			}
			site.Get(at)
			for _, path := range []string{"/", "/varz", at + "/"} {
				if a := site.Request(http.MethodGet, path); a.Status != http.StatusNotFound {
					t.Errorf("%q: %s has status %d", raw, path, a.Status)
				}
			}
		}
		site := web.Of(server.Start(t, server.Options{Config: `http_base_path: "/"`, Args: web.AnyPort}), t)
		if v := site.Object("/varz"); v["http_base_path"] != "/" {
			t.Errorf("the top: reported as %v", v["http_base_path"])
		}
	})
	t.Run("spec 02 #65 conflicting monitoring ports are fatal", func(t *testing.T) {
		t.Parallel()
		for config, text := range map[string]string{
			"http_port: 8222, https_port: 8223": "Can't start monitoring: can't specify both HTTP (8222) and HTTPs (8223) ports",
			"https_port: -1":                    "Can't start monitoring: TLS cert and key required for HTTPS",
			`https: "127.0.0.1:-1"`:             "Can't start monitoring: TLS cert and key required for HTTPS",
		} {
			s := server.Launch(t, server.Options{Config: config})
			if code := s.Wait(); code != 1 {
				t.Errorf("%s: exit code %d", config, code)
			}
			s.WaitForAt("FTL", text)
		}
	})
	// The flags and the options that say where monitoring is.
	t.Run("spec 02 #49 monitoring flags and their aliases", func(t *testing.T) {
		t.Parallel()
		for _, o := range []server.Options{
			{Args: []string{"-m", "-1"}}, {Args: []string{"--m", "-1"}}, {Args: []string{"-http_port", "-1"}}, {Args: []string{"--http_port=-1"}},
			{Config: "http_port: -1"}, {Config: "monitor_port: -1"}, {Config: `http: "127.0.0.1:-1"`}, {Config: `http: -1`},
		} {
			web.Of(server.Start(t, o), t).Get("/varz")
		}
		program := server.WithModules(t)
		for _, args := range [][]string{{"-js", "-sd"}, {"--js", "--sd"}, {"-jetstream", "-store_dir"}, {"--jetstream", "--store_dir"}} {
			dir := t.TempDir()
			s := server.Start(t, server.Options{Program: program, Args: []string{args[0], args[1], dir}})
			s.WaitFor(`Store Directory: "` + dir)
		}
	})
}
