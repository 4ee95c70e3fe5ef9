//go:build integration

package deploy

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go"
)

// composeProject is the output of docker-compose config.
type composeProject struct {
	Services map[string]struct {
		Build           struct{ Context, Dockerfile string }
		Command, Tmpfs  []string
		Environment     map[string]string
		Healthcheck     struct{ Test []string }
		StopSignal      string         `json:"stop_signal"`
		StopGracePeriod string         `json:"stop_grace_period"`
		DependsOn       map[string]any `json:"depends_on"`
		Secrets         []struct{ Source, Target string }
		Volumes         []struct {
			Type, Source, Target string
			ReadOnly             bool `json:"read_only"`
		}
	}
	Secrets map[string]struct{ File string }
}

func composeConfig(password string, files ...string) *exec.Cmd {
	args := []string{"--env-file", os.DevNull}
	for _, file := range files {
		args = append(args, "--file", file)
	}
	cmd := exec.Command("docker-compose", append(args, "config", "--format", "json")...)
	cmd.Dir = filepath.Join(top, "deploy", "compose")
	cmd.Env = append(os.Environ(), "TRELLIS_ROUTE_PASSWORD="+password)
	return cmd
}

// composeContainers renders compose files, and creates the volumes on a machine. Secrets are in /tmp/secrets.
func composeContainers(t *testing.T, m *machine, files ...string) []*container {
	t.Helper()
	out, err := composeConfig(`a@b/c#e"f 12k`, files...).CombinedOutput()
	var project composeProject
	if err != nil || json.Unmarshal(out, &project) != nil {
		t.Fatalf("docker-compose config: %v\n%s", err, out)
	}
	var containers []*container
	for _, name := range slices.Sorted(maps.Keys(project.Services)) {
		service := project.Services[name]
		if _, err := os.Stat(filepath.Join(service.Build.Context, service.Build.Dockerfile)); err != nil {
			t.Error(err)
		}
		if grace, _ := time.ParseDuration(service.StopGracePeriod); grace <= 30*time.Second ||
			!strings.Contains(readFile(t, "deploy/compose/config/trellis.conf"), `lame_duck_duration: "30s"`) {
			t.Errorf("%s: the grace period %s does not cover lame duck mode", name, grace)
		}
		if len(service.DependsOn) > 0 {
			t.Errorf("%s waits for %v, which cannot become healthy alone", name, service.DependsOn)
		}
		c := &container{name: name, host: name, args: service.Command}
		for key, value := range service.Environment {
			c.env = append(c.env, key+"="+value)
		}
		for _, v := range service.Volumes {
			source := "/tmp/volumes/" + name + "/" + filepath.Base(v.Source)
			if v.Type == "volume" {
				source = "/tmp/volumes/" + v.Source
				m.run("install -d -o 10001 -g 10001 " + source)
			} else {
				execute(t, top, "sh", "-c", `mkdir -p "$1" && cp -R "$0/." "$1" && chmod -R a+rX "$1"`, v.Source, m.at(source))
			}
			c.mounts = append(c.mounts, mount{source, v.Target, v.ReadOnly})
		}
		for _, tmpfs := range service.Tmpfs {
			target, _, _ := strings.Cut(tmpfs, ":")
			m.run("install -d -m 1777 /tmp/volumes/" + name + target)
			c.mounts = append(c.mounts, mount{"/tmp/volumes/" + name + target, target, false})
		}
		for _, secret := range service.Secrets {
			file := filepath.Base(project.Secrets[secret.Source].File)
			c.mounts = append(c.mounts, mount{"/tmp/secrets/" + file, secret.Target, true})
		}
		c.health = func() error { return c.exec(service.Healthcheck.Test[1:]...) }
		c.stop = func() { c.signal(service.StopSignal) }
		containers = append(containers, c)
	}
	return containers
}

func TestComposeClusterSurvivesFailuresAndRestarts(t *testing.T) {
	long(t)
	need(t, "docker-compose")
	t.Parallel()
	m := bootBare(t)
	cl := newCluster(m, composeContainers(t, m, "compose.yaml"))
	cl.coldStart()
	cl.survivesFailuresAndRestarts()
}

func TestComposeClusterWithTLS(t *testing.T) {
	long(t)
	need(t, "docker-compose")
	t.Parallel()
	m := bootBare(t)
	trust := makeCertificate(t, m.at("/tmp/secrets"), "trellis-1", "trellis-2", "trellis-3")
	cl := newCluster(m, composeContainers(t, m, "compose.yaml", "compose.tls.yaml"), trust, nats.Secure())
	cl.coldStart()
	cl.expectAllOrders()
	cl.expectRouteTLS()
}

func TestComposeNeedsARoutePassword(t *testing.T) {
	long(t)
	need(t, "docker-compose")
	t.Parallel()
	out, err := composeConfig("", "compose.yaml").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "set it in .env") {
		t.Errorf("error %v, output:\n%s", err, out)
	}
}
