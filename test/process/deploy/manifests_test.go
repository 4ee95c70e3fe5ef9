//go:build integration

package deploy

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/trellismq/trellis/test/kit/installed"
)

const everyValue = "test/process/deploy/testdata/every-value.yaml"

// validate checks manifests against the schemas of a Kubernetes version, and refuses unknown fields. It returns a line
// for each object that fails or has no schema.
func validate(t *testing.T, version, text string) []string {
	t.Helper()
	cmd := installed.Command(t, "kubernetes-validate", "--strict", "--quiet", "-k", version, "-")
	cmd.Stdin = strings.NewReader(text)
	out, err := cmd.CombinedOutput()
	if err != nil && len(out) == 0 {
		t.Fatal(err)
	}
	return slices.Collect(strings.Lines(string(out)))
}

func TestManifestsMatchTheSchemasOfKubernetes(t *testing.T) {
	long(t)
	t.Parallel()
	text := manifests(t)
	for _, flags := range [][]string{
		{"-f", everyValue},
		{"-f", documentedFile(t, "east.yaml"), "--set", "replicas=1,persistence.existingClaim=old"},
		{"--set", "replicas=2,jetstream.enabled=false,persistence.enabled=false,env[0].name=A"},
	} {
		text += manifests(t, flags...)
	}
	for _, version := range []string{"1.25", "1.37"} { // the chart's kubeVersion, and the newest
		if lines := validate(t, version, text); len(lines) != 1 || !strings.Contains(lines[0], "kind PodMonitor") {
			t.Errorf("Kubernetes %s: want only a line about the PodMonitor, got:\n%s", version, lines)
		}
	}
	misspelled := manifests(t, "-s", "templates/statefulset.yaml", "--set", "resources.limit.cpu=1")
	if lines := validate(t, "1.37", misspelled); len(lines) != 1 || !strings.Contains(lines[0], "'limit'") {
		t.Errorf("an unknown field gave %q", lines)
	}
}

func TestPodMonitorSelectsTheMonitoringPortOfThePods(t *testing.T) {
	long(t)
	t.Parallel()
	type values = map[string]any
	var monitor struct{ Spec values }
	text := manifests(t, "-f", everyValue, "-s", "templates/podmonitor.yaml")
	if err := yaml.Unmarshal([]byte(text), &monitor); err != nil {
		t.Fatal(err)
	}
	labels := values{"app.kubernetes.io/name": "trellis", "app.kubernetes.io/instance": "trellis"}
	want := values{
		"jobLabel": "app.kubernetes.io/name", "selector": values{"matchLabels": labels},
		"podMetricsEndpoints": []any{values{"port": "monitor", "path": "/metrics", "interval": "15s"}},
	}
	if !reflect.DeepEqual(monitor.Spec, want) || !strings.Contains(text, "release: prometheus") {
		t.Errorf("the PodMonitor is:\n%s", text)
	}
}

func TestChartAddsContainersAndVariables(t *testing.T) {
	long(t)
	t.Parallel()
	pod := render(t, "-f", everyValue)["StatefulSet/trellis"].Spec.Template.Spec
	if pod.Containers[1].Image != "sidecar:1" || pod.InitContainers[1].Image != "prepare:1" {
		t.Errorf("containers %+v, init containers %+v", pod.Containers, pod.InitContainers)
	}
	env := pod.Containers[0].Env
	if added := env[len(env)-2:]; added[0].Value != "7GiB" || added[1].ValueFrom.SecretKeyRef.Name != "keys" {
		t.Errorf("variables %+v", added)
	}
}

func TestChangedConfigRestartsThePodsUnlessItIsOnlyReloaded(t *testing.T) {
	long(t)
	t.Parallel()
	for restarts, setting := range map[bool]string{true: "true", false: "false"} {
		checksum := func(values string) string {
			objects := render(t, "--set", "reloader.restartOnConfigChange="+setting+","+values)
			return objects["StatefulSet/trellis"].Spec.Template.Metadata.Annotations["checksum/config"]
		}
		before := checksum("config=debug: false")
		if changed := checksum("config=debug: true") != before; changed != restarts {
			t.Errorf("restartOnConfigChange is %t, but a restart is %t", restarts, changed)
		}
		if checksum("config=debug: false,jetstream.config=domain: a") == before {
			t.Errorf("restartOnConfigChange is %t: a new domain, which cannot be reloaded, restarts nothing", restarts)
		}
	}
}
